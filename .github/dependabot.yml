# The tests pin exact versions of the drivers, ORMs, frameworks and runtimes that Pawl supports. These updates show whether Pawl
# works with their new releases. Each list gets one pull request a month, because a run of CI takes more than half an hour.
# Major versions are left to `npm run check:versions`, since we usually test a new one next to the old one.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: monthly
    groups:
      development:
        patterns: ["*"]
    ignore:
      - dependency-name: "*"
        update-types: [version-update:semver-major]

  - package-ecosystem: npm
    directory: test/libraries
    schedule:
      interval: monthly
    groups:
      libraries:
        patterns: ["*"]
    ignore:
      - dependency-name: "*"
        update-types: [version-update:semver-major]
      # These aliases test old versions on purpose.
      - dependency-name: "*-oldest"
      - dependency-name: "ioredis-5"
      - dependency-name: "mysql2-3.14"
      - dependency-name: "kysely-0.*"
      - dependency-name: "redis-4"
      - dependency-name: "redis-5*"

  # The folder old-drivers is missing here for the same reason.
  - package-ecosystem: npm
    directories:
      - test/examples/bundlers
      - test/examples/frameworks
      - test/examples/libraries
      - test/examples/runtimes
    schedule:
      interval: monthly
    groups:
      examples:
        patterns: ["*"]
    ignore:
      - dependency-name: "*"
        update-types: [version-update:semver-major]

  # Unlike a library, an action only runs in one version, so its major versions are proposed too.
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
