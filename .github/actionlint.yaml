# The settings of actionlint, which tests/integration/workflows_test.sh runs.
self-hosted-runner:
  labels: [debian]
