add_executable(base_test config_test.cpp coroutine_group_test.cpp error_kind_test.cpp json_test.cpp os_test.cpp printable_test.cpp
  image_reference_test.cpp image_removal_test.cpp task_templates_test.cpp template_test.cpp text_forms_test.cpp)
target_link_libraries(base_test PRIVATE skep_async skep_base skep_storage skep_codec skep_images skep_model skep::sdk skep_test_main)
skep_warnings(base_test)
add_test(NAME unit.base COMMAND base_test)
