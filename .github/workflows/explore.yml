# Tries every schedule with one fault, and random ones with two. See docs/internals/explorer.md.
name: Explorer
on:
  schedule:
    - cron: "47 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  one-fault:
    strategy:
      fail-fast: false
      matrix:
        share: [1, 2, 3, 4]
    uses: ./.github/workflows/tests.yml
    with:
      command: npm ci && npm run explore -- --share ${{ matrix.share }}/4
      timeout-minutes: 60
  # The nightly run has a fixed seed, so that only a change can make it fail. A manual run draws a new seed and prints it.
  two-faults:
    uses: ./.github/workflows/tests.yml
    with:
      command: npm ci && npm run explore -- --faults 2 --samples 500 ${{ github.event_name == 'schedule' && '--seed 1637731409' || '' }}
      timeout-minutes: 60
