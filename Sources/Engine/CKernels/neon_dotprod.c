#include "internal.h"

#if defined(__aarch64__)
#include <arm_neon.h>

#pragma clang attribute push(__attribute__((target("dotprod"))), apply_to = function)
#define SET(name) name##_neon_dotprod
#define NEON
#define DOT_SDOT
#define WIDTH 4
#define TILE_ROWS 8
#define WIDE_ROWS 3
#include "kernel_table.h"
#pragma clang attribute pop
#endif
