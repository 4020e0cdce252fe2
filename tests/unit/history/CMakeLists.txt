# The history's samples and its file. tests/script/timeline has its sentences.
skep_suite(history_test history_test.cpp
  LINK skep_history_daemon skep_api skep_storage
  TEST unit.history)
