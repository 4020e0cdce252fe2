# The rules for probes between nodes.
skep_suite(probes_test survey_test.cpp withdrawals_test.cpp LINK skep_probes TEST unit.probes)
