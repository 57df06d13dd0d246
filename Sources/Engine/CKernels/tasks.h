// Splits calls into tasks for the pool. The split does not change the bits of a result.
#ifndef COMD_CKERNELS_CUTTING_H
#define COMD_CKERNELS_CUTTING_H

#include "internal.h"

static inline size_t smaller(size_t a, size_t b) { return a < b ? a : b; }
static inline size_t larger(size_t a, size_t b) { return a > b ? a : b; }

/// `count` items in `tasks` parts of `part` items; the last part may have fewer.
typedef struct {
  size_t count, part, tasks;
} ck_partition;

/// At most `most` parts, about equal; all but the last are multiples of `unit`.
static inline ck_partition parts(size_t count, size_t most, size_t unit) {
  size_t part = larger((count + most - 1) / most, 1);
  part = (part + unit - 1) / unit * unit;
  return (ck_partition){count, part, (count + part - 1) / part};
}

/// Parts of at least `least` items (a multiple of `unit`), at most four for each thread.
static inline ck_partition cut(const ck_pool *pool, size_t count, size_t least, size_t unit) {
  if (ck_pool_threads(pool) == 1) return parts(count, 1, unit);
  const size_t most = 4 * (size_t)ck_pool_threads(pool);
  return parts(count, smaller(most, larger(count / larger(least, 1), 1)), unit);
}

/// The part of a matmul that computes rows [row, row + rows) and columns [column, column + columns)
/// of C.
static inline ck_matmul_args piece(
    const ck_matmul_args *args, size_t row, size_t rows, size_t column, size_t columns) {
  ck_matmul_args part = *args;
  part.m = rows;
  part.n = columns;
  part.a += part.transpose_a ? row : row * part.lda;
  if (part.panels || part.codes)
    part.first_column = column;
  else
    part.b += part.transpose_b ? column * part.ldb : column;
  part.c += row * part.ldc + column;
  if (part.bias) part.bias += column;
  return part;
}

/// True if waking threads would take longer than multiplying, or the pool has only one.
static inline bool run_single_threaded(const ck_pool *pool, const ck_matmul_args *args) {
  return ck_pool_threads(pool) == 1 || args->m * args->n * args->k < 100000;
}

/// `n` rounded up to whole bf16 panels.
static inline size_t bf16_columns(size_t n) {
  return (n + CK_BF16_PANEL - 1) / CK_BF16_PANEL * CK_BF16_PANEL;
}

/// bf16 matmul; op(B) may be unpacked, packed or quantised.
void ck_bf16_matmul(ck_pool *pool, const ck_matmul_args *args);

/// W8A8 or W16A16 matmul; `args->panels` are those of `ck_w8a8_place`.
void ck_w8a8_matmul(ck_pool *pool, const ck_matmul_args *args);

#endif
