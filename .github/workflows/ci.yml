name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  test:
    uses: ./.github/workflows/tests.yml
    with:
      command: .ci/run
      timeout-minutes: 80
  # The job above runs as root, which hides the problems with permissions and `PATH` that a contributor would have.
  without-root:
    name: Without root, ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: with database servers
            prepare: >-
              apt-get install -y -qq --no-install-recommends postgresql pgbouncer redis-server etcd-server
              libzookeeper-java default-jre-headless mariadb-server-core mariadb-client-core python3-yaml
            fail-if-missing: true
          - name: without database servers
            prepare: rm /usr/local/bin/micromamba
            fail-if-missing: false
    uses: ./.github/workflows/tests.yml
    with:
      command: |
        ${{ matrix.prepare }}
        useradd --no-create-home contributor
        install -d -o contributor /srv/contributor /tmp/contributor
        chown -R contributor .
        runuser -u contributor -- env -i HOME=/srv/contributor TMPDIR=/tmp/contributor PATH=/usr/local/bin:/usr/bin:/bin \
          CI=${{ matrix.fail-if-missing }} sh -c 'npm ci && npm test'
        # Vitest's watchdog process exits just after Vitest does.
        sleep 5
        # npm keeps its own compile cache in the temporary folder.
        if pgrep -a -u contributor || ls -A /tmp/contributor | grep -vx node-compile-cache; then
          echo 'The tests left the processes or temporary files above behind.'
          exit 1
        fi
      timeout-minutes: 30
