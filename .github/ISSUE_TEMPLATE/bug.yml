name: Bug report
description: Pawl does something other than what its documentation says.
body:
  - type: markdown
    attributes:
      value: >-
        If this is a vulnerability, please use "Report a vulnerability" on the repository's security page instead.
        Remove passwords and access tokens from anything that you paste.
  - type: input
    id: pawl
    attributes:
      label: Version of Pawl
      description: Run `npx pawl version` in your project.
    validations:
      required: true
  - type: input
    id: runtime
    attributes:
      label: Version of Node
      description: If you use Bun, Deno, Workers or the Python client, name that and its version.
    validations:
      required: true
  - type: input
    id: database
    attributes:
      label: Database and driver, with their versions
      description: Also name any ORM, pooler or lock server in between.
      placeholder: Postgres 15 with pg 8.23.1, behind PgBouncer
    validations:
      required: true
  - type: textarea
    id: expected
    attributes:
      label: What did you expect?
    validations:
      required: true
  - type: textarea
    id: happened
    attributes:
      label: What happened?
      description: If you got an error, include its `code` and its message.
    validations:
      required: true
  - type: textarea
    id: program
    attributes:
      label: A small program that shows the problem
      description: Leave this empty if you can't reproduce it.
      render: typescript
