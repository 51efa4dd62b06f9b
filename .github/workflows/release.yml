# Publishes a tag such as v0.7.0. Started by hand, it tests and builds all, and publishes nothing.
name: Release
on:
  push: { tags: ["v*"] }
  workflow_dispatch:
permissions: { contents: read }
jobs:
  changelog:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - name: CHANGELOG.md has a part for this version
        if: github.event_name == 'push'
        run: grep -E "^## ${GITHUB_REF_NAME#v}( |$)" CHANGELOG.md
  test:
    needs: changelog
    uses: ./.github/workflows/ci.yml
    with: { tools: source }
  test-long:
    needs: changelog
    uses: ./.github/workflows/ci.yml
    with: { tools: source, target: test-long }
  audit:
    uses: ./.github/workflows/audit.yml
  publish:
    needs: [test, test-long, audit]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    permissions: { contents: write, packages: write }
    env:
      REGISTRY: ghcr.io/${{ github.repository_owner }}
      TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: ./.github/actions/free-disk
      # The training for PGO gets its API server and its store from conda-forge.
      - run: echo "$CONDA/condabin" >>"$GITHUB_PATH"
      - run: make release
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
        if: github.event_name == 'push'
        env: { GH_TOKEN: "${{ github.token }}" }
      - run: make publish
        if: github.event_name == 'push'
        env: { GH_TOKEN: "${{ github.token }}" }
