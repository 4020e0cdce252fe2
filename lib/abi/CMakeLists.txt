# The ABI guard: a header that would break compiled drivers doesn't compile here. check.py has further checks;
# tests/unit/abi runs it.
add_library(skep_abi_lock OBJECT lock_1_0.c)
target_link_libraries(skep_abi_lock PRIVATE skep_sdk)
target_compile_options(skep_abi_lock PRIVATE -Wall -Wextra -Wpedantic -Werror)
