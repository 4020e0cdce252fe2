# Hardening of all programs and drivers: what Debian's dpkg-buildflags gives with hardening=+all, and the bounds checks
# of libstdc++. tests/nodes/security/test_hardening.py reads the result from the binaries.
add_compile_options(-fstack-protector-strong -Wformat -Werror=format-security)
add_compile_definitions(_GLIBCXX_ASSERTIONS)
if(APPLE)
  return()  # its compiler and linker have their own defaults for the rest
endif()
add_link_options(-Wl,-z,relro,-z,now,-z,noexecstack)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  add_compile_options(-fstack-clash-protection -fcf-protection)
elseif(CMAKE_SYSTEM_PROCESSOR STREQUAL aarch64)
  add_compile_options(-mbranch-protection=standard)
endif()
# The checked variants of glibc's functions need the optimiser, and hide their calls from the sanitizers.
if(SKEP_OPTIMIZE AND NOT CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
  add_compile_options(-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
endif()
