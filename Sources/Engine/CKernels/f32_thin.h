// f32 matrix multiplication with at most 16 columns, as with LoRA's matrices. Each element of A is
// used once, so A is read in place. The sums are those of f32_matmul.h, bit for bit. Included once
// per instruction set.

enum {
  /// Rows of a tile, whose sums fill most registers.
  THIN_ROWS = WIDTH == 16 ? 8 : WIDTH == 8 ? 6 : 3,
  /// Terms of a transposed A that are read side by side: each is a stream for the prefetcher.
  THIN_STREAMS = 16,
};

/// c (rows, width) = c + a · b over `depth` terms, or a · b when `fresh`. b is (depth, LANES).
INLINE void thin_tile(
    const int rows, const bool transposed, size_t depth, const float *a, size_t lda,
    const float *b, float *c, size_t ldc, size_t width, bool fresh) {
  v16 sum[THIN_ROWS];
  INTERLEAVED(rows, sum[j] = fresh ? all16(0) : load16(c + j * ldc, width))
  size_t p = 0;
  // A cache line of each row at a time, so that the addresses are constant offsets.
  for (; !transposed && p + LANES <= depth; p += LANES) {
    const float *lines[THIN_ROWS];
#pragma clang loop unroll(full)
    for (int j = 0; j < rows; j++) {
      lines[j] = a + j * lda + p;
      // Keeps the compiler from deriving each address from `lda` again.
      __asm__("" : "+r"(lines[j]));
      __builtin_prefetch(lines[j] + THIN_ROWS * lda, 0, 2);
    }
#pragma clang loop unroll(full)
    for (int t = 0; t < LANES; t++) {
      const v16 columns = load16(b + (p + t) * LANES, LANES);
      INTERLEAVED(rows, sum[j] = fma16(all16(lines[j][t]), columns, sum[j]))
    }
  }
  for (; p < depth; p++) {
    const v16 columns = load16(b + p * LANES, LANES);
    if (transposed) __builtin_prefetch(a + p * lda + 4 * LANES);
    INTERLEAVED(
        rows, sum[j] = fma16(all16(transposed ? a[p * lda + j] : a[j * lda + p]), columns, sum[j]))
  }
  INTERLEAVED(rows, store16(c + j * ldc, width, sum[j]))
}

/// All rows, over the terms term ..< term + depth.
INLINE void thin_block(
    const bool transposed, const ck_matmul_args *args, const float *b, size_t term, size_t depth) {
  const bool fresh = term == 0 && !args->accumulate;
  const size_t lda = args->lda, ldc = args->ldc, step = transposed ? 1 : lda;
  const float *a = args->a + (transposed ? term * lda : term);
  size_t row = 0;
  for (; row + THIN_ROWS <= args->m; row += THIN_ROWS)
    thin_tile(
        THIN_ROWS, transposed, depth, a + row * step, lda, b + term * LANES, args->c + row * ldc,
        ldc, args->n, fresh);
  for (; row < args->m; row++)
    thin_tile(
        1, transposed, depth, a + row * step, lda, b + term * LANES, args->c + row * ldc, ldc,
        args->n, fresh);
}

INLINE bool is_thin(const ck_matmul_args *args) {
  return args->n <= LANES && args->k > 0 && !args->panels && !args->codes && !args->bias;
}

static void thin_matmul(ck_workspace *space, const ck_matmul_args *args) {
  const float *b = args->b;
  if (args->transpose_b || args->n < LANES || args->ldb != LANES) {
    float *packed = ck_buffer_reserve(&space->packed_b, args->k * LANES);
    if (args->n < LANES) memset(packed, 0, args->k * LANES * sizeof(float));
    if (args->transpose_b)
      transpose(packed, LANES, b, args->ldb, args->n, args->k);
    else
      copy_rows(packed, LANES, b, args->ldb, args->k, args->n);
    b = packed;
  }
  if (!args->transpose_a) {
    thin_block(false, args, b, 0, args->k);
    return;
  }
  for (size_t term = 0; term < args->k; term += THIN_STREAMS)
    thin_block(true, args, b, term, args->k - term < THIN_STREAMS ? args->k - term : THIN_STREAMS);
}
