skep_suite(base_test adaptive_timeouts_test.cpp config_test.cpp coroutine_group_test.cpp disk_queue_test.cpp error_kind_test.cpp
  os_test.cpp printable_test.cpp redaction_test.cpp image_reference_test.cpp image_removal_test.cpp
  schedule_test.cpp task_templates_test.cpp template_test.cpp text_files_test.cpp text_forms_test.cpp
  LINK skep_async skep_base skep_storage skep_codec skep_images skep_model skep::sdk
  TEST unit.base)
