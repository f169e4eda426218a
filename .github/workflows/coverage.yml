# Fails if the branch coverage or the mutation score drops below its threshold, or if a library has an untested major version.
name: Weekly checks
on:
  schedule:
    - cron: "43 4 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  coverage:
    uses: ./.github/workflows/tests.yml
    with:
      command: npm ci && npm run coverage
      timeout-minutes: 45
  mutation-core:
    uses: ./.github/workflows/tests.yml
    with:
      command: npm ci && npm run mutation:core
      timeout-minutes: 45
  mutation-leases:
    uses: ./.github/workflows/tests.yml
    with:
      command: npm ci && npm run mutation:leases
      timeout-minutes: 45
  versions:
    uses: ./.github/workflows/tests.yml
    with:
      command: npm ci && npm run check:versions
      timeout-minutes: 45
