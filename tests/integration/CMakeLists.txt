# Each script tests one feature on real nodes, seen from outside.
skep_script_tests(600)

# These hold skep to deadlines of a few seconds, so they get the processors to themselves.
set_tests_properties(integration_restart
  PROPERTIES RUN_SERIAL ON)
