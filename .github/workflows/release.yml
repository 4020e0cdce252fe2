# Builds and publishes a release when a tag such as v1.0.0 is pushed. CONTRIBUTING.md says what comes before the tag.
# A run that is started by hand is a rehearsal: it builds and checks the same files, and publishes nothing.
#
# The repository's Pages must take their source from GitHub Actions, and the environment github-pages must allow tags.
name: release
on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: debian:12
      options: --privileged  # the build runs at a fixed path, in a mount namespace
    steps:
      - name: Install what the checkout needs
        run: |
          apt-get update && apt-get upgrade -y && apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$PWD"
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Check that the install script names this repository
        if: github.event_name == 'push'
        run: grep -qxF "published_at=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases" packaging/install.sh
      - run: ./dev release </dev/null
      - name: Check that the tag names this version
        if: github.event_name == 'push'
        run: test -e "out/release/skep-${GITHUB_REF_NAME#v}-linux-amd64.tar.gz"
      - run: ./dev docs --build </dev/null
      - run: tar -czf "out/release/skep-manual-$(cat out/build/skep-version).tar.gz" -C out site
      - uses: actions/upload-artifact@v7
        with:
          name: release-linux
          path: out/release
      - uses: actions/upload-pages-artifact@v5
        with:
          path: out/site

  macos:
    runs-on: macos-15  # macos_min in packaging/install.sh
    timeout-minutes: 60
    env:
      DEVELOPER_DIR: /Applications/Xcode_26.3.app
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: packaging/pack_macos.sh
      - uses: actions/upload-artifact@v7
        with:
          name: release-macos
          path: out/package

  publish:
    needs: [linux, macos]
    if: ${{ !cancelled() && needs.linux.result == 'success' }}  # also without the client for macOS
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: release-*
          merge-multiple: true
      - run: shopt -s nullglob && sha256sum skep-*-macos-*.tar.gz skep-manual-*.tar.gz >>SHA256SUMS && sha256sum --check SHA256SUMS
      - name: Publish it; a version with a dash, such as 1.1.0-rc1, doesn't become the latest
        if: github.event_name == 'push'
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease=${{ contains(github.ref_name, '-') }} \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md)." ./*

  manual:
    needs: publish
    if: ${{ !cancelled() && needs.publish.result == 'success' && github.event_name == 'push' && !contains(github.ref_name, '-') }}
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment: github-pages
    steps:
      - uses: actions/deploy-pages@v5
