# Each run draws a new seed, and ends with the command that repeats each failed group. The output is uploaded as an artifact.
name: Long tests
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/tests.yml
    with:
      command: npm ci && npm run test:long
      timeout-minutes: 150
