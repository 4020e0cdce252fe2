# The walkthrough, and the tests that are shell scripts. New tests on real nodes go to tests/nodes.
skep_script_tests(600)
