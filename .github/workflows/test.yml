# Runs .ci/run for each commit on main.
#
# The tests need root on a whole Debian machine, for namespaces, cgroups and containerd, and GitHub hosts none. Register
# a runner that is thrown away after each job. Pull requests get pull-request.yml instead, since their code would run as root.
name: test
on:
  push:
    branches: [main]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    runs-on: [self-hosted, linux, debian]
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0  # the linters tell new files by the history
      - uses: mamba-org/setup-micromamba@v3  # for ruff and the other programs that Debian lacks
        with:
          init-shell: none
      - run: .ci/run
