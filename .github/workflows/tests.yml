# The steps that the other workflows share to run a test command on Linux.
name: Tests
on:
  workflow_call:
    inputs:
      command:
        description: The command that runs the tests
        type: string
        required: true
      timeout-minutes:
        description: How long the job may take, including the installation of the database servers
        type: number
        required: true
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.timeout-minutes }}
    # The tests install their servers from Debian's packages, so they need Debian and root.
    # They also kill processes, and `--init` reaps the orphans that would otherwise look alive.
    container:
      image: node:26-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Give the checkout to root, because git rejects a repository of another user
        run: chown -R root:root .
      - name: Install the tools that the tests don't install themselves
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends procps systemd
      # The tests use micromamba to install MySQL, MongoDB and the linters from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Run the tests
        run: sh -ec "$COMMAND"
        env:
          COMMAND: ${{ inputs.command }}
      # Only some commands write these files.
      - name: Upload the output of the tests
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs-${{ github.run_attempt }}
          path: test-logs
          if-no-files-found: ignore
