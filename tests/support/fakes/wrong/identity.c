// The only file that is compiled for each fake. It is C, because there are over a hundred of them.
//
// SKEP_WRONG names the mistake. SKEP_WRONG_ID and SKEP_WRONG_INTERFACES fill the ELF note.
// SPDX-License-Identifier: Apache-2.0
#include "skep/abi.h"

const char wrong_driver_mistake[] = SKEP_WRONG;
const char wrong_driver_id[] = SKEP_WRONG_ID;

SKEP_DECLARE_NOTE(SKEP_WRONG_ID, "1.0", SKEP_WRONG_INTERFACES);

#ifdef SKEP_WRONG_SECOND_SYMBOL
__attribute__((visibility("default"))) int wrong_driver_second_symbol(void) {
  return 2;
}
#endif

#ifdef SKEP_WRONG_TEXT_RELOCATION
// A text relocation: an absolute address in code that the loader must patch.
__asm__(
    ".text\n.globl wrong_driver_text\n.hidden wrong_driver_text\nwrong_driver_text:\n.quad "
    "malloc\n");
#endif
