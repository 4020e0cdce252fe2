// Embeds the compiled eBPF programs in the plugin as read-only data. Each object file lies between
// the symbols skep_NAME_begin and skep_NAME_end, which programs.cpp declares.
// SPDX-License-Identifier: Apache-2.0

// clang-format off
#define SKEP_EMBED(name)                                    \
  __asm__(".pushsection .rodata\n"                          \
          ".balign 8\n"                                     \
          ".global skep_" name "_begin, skep_" name "_end\n"\
          "skep_" name "_begin:\n"                          \
          ".incbin \"" SKEP_OBJECTS "/" name ".o\"\n"       \
          "skep_" name "_end:\n"                            \
          ".popsection")
// clang-format on

SKEP_EMBED("mesh");
SKEP_EMBED("mesh_conntrack");
SKEP_EMBED("overlay");
