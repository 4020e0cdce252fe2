# Builds each pull request, and runs all tests that need no root.
#
# The container has no privileges, so tests on real nodes are skipped here. test.yml runs them once the change is on main.
name: pull request
on: pull_request
permissions:
  contents: read
concurrency:
  group: pull-request-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
      options: --init  # tests wait for orphaned processes to go
    steps:
      - name: Install what the checkout and ./dev need
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git sudo
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0  # the linters tell new files by the history
      - uses: mamba-org/setup-micromamba@v3  # for ruff and the other programs that Debian lacks
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba  # where the ordinary user finds it
      - name: Add an ordinary user, who may install packages
        run: |
          useradd --create-home tester
          echo 'tester ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/tester
          chown -R tester: .
      - run: runuser -u tester -- ./dev test --no-root </dev/null
