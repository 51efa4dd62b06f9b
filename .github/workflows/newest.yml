# Runs CI and the long tests on the newest Kubernetes. conda-forge has no binaries of it, and building it takes too long for each change.
name: Newest Kubernetes
on:
  schedule: [{ cron: "29 3 * * 6" }]
  workflow_dispatch:
permissions: { contents: read }
jobs:
  test:
    uses: ./.github/workflows/ci.yml
    with: { tools: source }
  test-long:
    uses: ./.github/workflows/ci.yml
    with: { tools: source, target: test-long }
