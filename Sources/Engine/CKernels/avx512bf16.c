#include "internal.h"

#if defined(__x86_64__)
#include <immintrin.h>

#pragma clang attribute push( \
    __attribute__((target("avx512f,avx512vl,avx512bw,avx512dq,avx512vnni,avx512bf16,fma"))), \
    apply_to = function)
#define SET(name) name##_avx512bf16
#define DOT_VNNI
#define DOT_BF16
#define WIDTH 16
#define TILE_ROWS 14
#define WIDE_ROWS 6
#include "kernel_table.h"
#pragma clang attribute pop
#endif
