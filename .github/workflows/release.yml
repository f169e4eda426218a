# Publishes both packages and the site. docs/internals/releasing.md says what the owner must set once.
name: Release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: read
concurrency: release
jobs:
  test:
    uses: ./.github/workflows/tests.yml
    with:
      command: .ci/run
      timeout-minutes: 80

  # This job runs the code of dependencies, so it has no permission to publish.
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: read
      pages: read
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Check that the tag is the version of both packages
        run: |
          for manifest in package.json packages/lab/package.json; do
            version=$(jq -r .version "$manifest")
            [ "v$version" = "$GITHUB_REF_NAME" ] || { echo "$manifest has the version $version."; exit 1; }
          done
      - run: npm ci
      - name: Pack, with the repository that provenance must name
        run: |
          url="git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          npm pkg set repository.type=git "repository.url=$url"
          npm pkg set --workspace pawl-lab repository.type=git "repository.url=$url" repository.directory=packages/lab
          npm pack
          npm pack --workspace pawl-lab
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: "*.tgz"
      - id: pages
        uses: actions/configure-pages@v5
      - run: npm run site
        env:
          SITE_URL: ${{ steps.pages.outputs.base_url }}
      - uses: actions/upload-pages-artifact@v3
        with:
          path: site/dist

  packages:
    needs: [test, build]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      id-token: write
    steps:
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - name: Publish what is not yet published, as the packages' trusted publisher
        run: |
          version=${GITHUB_REF_NAME#v}
          case $version in *-*) tag=next ;; *) tag=latest ;; esac
          for file in ./*.tgz; do
            name=$(tar -xzOf "$file" package/package.json | jq -r .name)
            if [ "$(npm view "$name@$version" version 2>/dev/null)" = "$version" ]; then continue; fi
            npm publish "$file" --provenance --access public --tag "$tag"
          done

  site:
    needs: packages
    if: ${{ !contains(github.ref_name, '-') }}
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployed.outputs.page_url }}
    steps:
      - id: deployed
        uses: actions/deploy-pages@v4
