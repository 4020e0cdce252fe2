/* Macros for ABI locks. A lock states the guarantees of a released minor version as static
 * assertions.
 *
 * Each macro asserts one fact that is compiled into drivers: a field's offset, its type, or a
 * constant's value. If the fact changes, the lock doesn't compile. Appending after the locked
 * fields is allowed: locked sizes are lower bounds.
 *
 * A lock holds for 64-bit machines, the only ones that skep runs on.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_LOCK_H
#define SKEP_LOCK_H

#include <stddef.h>
#include <stdint.h>

_Static_assert(sizeof(void*) == 8, "the layouts are those of 64-bit machines");

/* The struct hasn't shrunk. */
#define LOCK_SIZE(type, bytes) \
  _Static_assert(sizeof(type) >= (bytes), #type " is shorter than it was")

/* The struct's size never changes: it is passed by value. */
#define LOCK_EXACT(type, bytes) _Static_assert(sizeof(type) == (bytes), #type " has another size")

/* The field keeps its offset and type. */
#define LOCK_FIELD(type, field, offset, ...)                                        \
  _Static_assert(offsetof(type, field) == (offset), #type "." #field " has moved"); \
  _Static_assert(_Generic(((type*)0)->field, __VA_ARGS__ : 1, default : 0),         \
                 #type "." #field " has another type")

/* The array keeps its offset, type and length. */
#define LOCK_ARRAY(type, field, offset, element, length)                            \
  _Static_assert(offsetof(type, field) == (offset), #type "." #field " has moved"); \
  _Static_assert(_Generic(&((type*)0)->field[0], element * : 1, default : 0) &&     \
                     sizeof(((type*)0)->field) == (length) * sizeof(element),       \
                 #type "." #field " has another type")

/* A function table slot. skep_call is spelled out to catch changes to the typedef too. */
#define LOCK_SLOT(type, field, offset) \
  LOCK_FIELD(type, field, offset, int32_t (*)(void*, skep_op*, skep_str))

/* The constant keeps its value. */
#define LOCK_VALUE(name, number) _Static_assert((name) == (number), #name " has another value")

/* The constant may only grow. */
#define LOCK_AT_LEAST(name, number) _Static_assert((name) >= (number), #name " has shrunk")

/* The string keeps its value. */
#define LOCK_TEXT(name, text)                                                                 \
  _Static_assert(sizeof(name) == sizeof(text) && !__builtin_memcmp(name, text, sizeof(text)), \
                 #name " has another text")

/* The function keeps its type. */
#define LOCK_FUNCTION(name, ...) \
  _Static_assert(_Generic(&(name), __VA_ARGS__ : 1, default : 0), #name " has another type")

#endif
