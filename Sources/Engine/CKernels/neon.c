#include "internal.h"

#if defined(__aarch64__)
#include <arm_neon.h>

#define SET(name) name##_neon
#define NEON
#define WIDTH 4
#define TILE_ROWS 8
#define WIDE_ROWS 3
#include "kernel_table.h"
#endif
