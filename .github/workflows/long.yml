# Runs the tests that tests/long.txt keeps out of CI.
name: Long tests
on:
  schedule: [{ cron: "7 2 * * *" }]
  workflow_dispatch:
permissions: { contents: read }
jobs:
  test:
    uses: ./.github/workflows/ci.yml
    with: { target: test-long }
