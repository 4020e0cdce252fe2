# The eBPF balancer: needs the SDK, libbpf, libnl-route and libnftables. The kernel programs in bpf/ are compiled
# here and embedded, so a node needs neither a compiler nor kernel headers.
pkg_check_modules(SKEP_BPF REQUIRED IMPORTED_TARGET libbpf>=1.1)
pkg_check_modules(SKEP_NL REQUIRED IMPORTED_TARGET libnl-3.0 libnl-route-3.0)
find_program(SKEP_BPF_COMPILER NAMES clang-16 clang-19 REQUIRED)

# skep_bpf_object(name source [FLAGS...]): name.o, for embedded.c. libbpf reads the maps from what
# -g adds.
function(skep_bpf_object name source)
  set(object ${CMAKE_CURRENT_BINARY_DIR}/${name}.o)
  add_custom_command(OUTPUT ${object}
    COMMAND ${SKEP_BPF_COMPILER} -target bpf -mcpu=v3 -O2 -g -Wall -Werror -ffreestanding -fno-strict-aliasing
      -ffile-prefix-map=${CMAKE_SOURCE_DIR}=. -idirafter ${CMAKE_SYSROOT}/usr/include/${CMAKE_LIBRARY_ARCHITECTURE} ${ARGN}
      -MD -MF ${object}.d -c ${CMAKE_CURRENT_SOURCE_DIR}/${source} -o ${object}
    DEPENDS ${source} DEPFILE ${object}.d VERBATIM)
  set_property(SOURCE embedded.c APPEND PROPERTY OBJECT_DEPENDS ${object})
endfunction()
skep_bpf_object(mesh bpf/mesh.c)
skep_bpf_object(mesh_conntrack bpf/mesh.c -DSKEP_CONNTRACK)
skep_bpf_object(overlay bpf/overlay.c)

# Without a compiler cache, which wouldn't notice that an embedded file has changed.
add_library(lb_ebpf_embedded OBJECT embedded.c)
set_target_properties(lb_ebpf_embedded PROPERTIES C_COMPILER_LAUNCHER "")
target_compile_definitions(lb_ebpf_embedded PRIVATE SKEP_OBJECTS="${CMAKE_CURRENT_BINARY_DIR}")

set(SKEP_HEADERS plugin)
skep_add_plugin(lb-ebpf driver.cpp hooks.cpp maglev.cpp maps.cpp mesh.cpp overlay.cpp programs.cpp resets.cpp
  services.cpp system.cpp)
target_link_libraries(lb-ebpf PRIVATE lb_ebpf_embedded skep_sdk_net PkgConfig::SKEP_BPF PkgConfig::SKEP_NL Threads::Threads)
target_include_directories(lb-ebpf PRIVATE ${CMAKE_SOURCE_DIR})
skep_warnings(lb-ebpf)
