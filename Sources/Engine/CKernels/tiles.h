// The register tile of a matmul: a few rows of A times two or four registers of columns of B.
// Included once per instruction set.

typedef float vf __attribute__((ext_vector_type(WIDTH)));
typedef float vf_unaligned __attribute__((ext_vector_type(WIDTH), aligned(4)));

enum {
  /// Columns of a panel of B.
  PANEL = 2 * WIDTH,
  /// Most terms of a sum that are processed at a time, so that a panel of B fits the L1 cache.
  DEPTH = 256,
  /// Distance between rows of packed A: whole cache lines but no power of two, so that rows fall
  /// into different cache sets; constant, so that one register addresses them all.
  A_STRIDE = DEPTH + 16,
  /// Up to this many rows are multiplied with the codes directly; for more, dequantising once pays.
  CODE_ROWS = 4,
};

typedef uint32_t vu __attribute__((ext_vector_type(WIDTH)));
typedef uint32_t vu_unaligned __attribute__((ext_vector_type(WIDTH), aligned(4)));
typedef uint16_t vh_unaligned __attribute__((ext_vector_type(WIDTH), aligned(2)));

/// c (rows, …) = c + a · b over `depth` terms, or a · b when `fresh`; one chain of multiply-adds
/// for each element.
///
/// - a: rows are `A_STRIDE` apart.
/// - b: terms are `b_step` apart, the two pairs of registers `b_pair`.
/// - next: C of the following tile, prefetched meanwhile; its rows are also `ldc` apart.
typedef void tile_function(
    size_t depth, const float *a, const float *b, size_t b_step, size_t b_pair, float *c,
    size_t ldc, bool fresh, const float *next);

#if defined(NEON)
/// Loads four consecutive terms. NEON has no broadcast from memory that is free, but it multiplies
/// by any lane of a register. The barrier keeps the compiler from splitting the load again.
INLINE vf load_lanes(const void *from) {
  vf lanes = *(const vf_unaligned *)from;
  __asm__("" : "+w"(lanes));
  return lanes;
}

/// Adds four terms to the sums of a `tile`, with one load for each row of A.
INLINE void add_four_terms(
    const int rows, const int registers, vf sum[TILE_ROWS][4], const float *a, const float *b,
    size_t b_step, size_t b_pair) {
  vf terms[TILE_ROWS];
#pragma clang loop unroll(full)
  for (int r = 0; r < rows; r++) terms[r] = load_lanes(a + r * A_STRIDE);
#pragma clang loop unroll(full)
  for (int t = 0; t < 4; t++, b += b_step)
#pragma clang loop unroll(full)
    for (int v = 0; v < registers; v++) {
      const vf column = *(const vf_unaligned *)(b + (v / 2 ? b_pair : 0) + (v % 2) * WIDTH);
#pragma clang loop unroll(full)
      for (int r = 0; r < rows; r++)
        sum[r][v] = __builtin_elementwise_fma((vf)(terms[r][t]), column, sum[r][v]);
    }
}
#endif

INLINE void tile(
    const int rows, const int registers, size_t depth, const float *a, const float *b,
    size_t b_step, size_t b_pair, float *c, size_t ldc, bool fresh,
    const float *next) {
  vf sum[TILE_ROWS][4];
#pragma clang loop unroll(full)
  for (int r = 0; r < rows; r++)
#pragma clang loop unroll(full)
    for (int v = 0; v < registers; v++)
      sum[r][v] = fresh ? (vf)(0) : *(const vf_unaligned *)(c + (size_t)r * ldc + v * WIDTH);
  size_t p = 0;
#if defined(NEON)
  for (; p + 4 <= depth; p += 4)
    add_four_terms(rows, registers, sum, a + p, b + p * b_step, b_step, b_pair);
#endif
  for (; p < depth; p++) {
    // Not earlier: these rows share few sets of the L1 cache and would be evicted again.
    if (depth - p == 64) {
#pragma clang loop unroll(full)
      for (int r = 0; r < rows; r++)
#pragma clang loop unroll(full)
        for (int v = 0; v < registers; v++)
          __builtin_prefetch(next + (size_t)r * ldc + v * WIDTH, 1);
    }
    vf column[4];
#pragma clang loop unroll(full)
    for (int v = 0; v < registers; v++) {
      const size_t place = p * b_step + (v / 2 ? b_pair : 0) + (v % 2) * WIDTH;
      column[v] = *(const vf_unaligned *)(b + place);
    }
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++) {
      const vf value = (vf)(a[r * A_STRIDE + p]);
#pragma clang loop unroll(full)
      for (int v = 0; v < registers; v++)
        sum[r][v] = __builtin_elementwise_fma(value, column[v], sum[r][v]);
    }
  }
#pragma clang loop unroll(full)
  for (int r = 0; r < rows; r++)
#pragma clang loop unroll(full)
    for (int v = 0; v < registers; v++)
      *(vf_unaligned *)(c + (size_t)r * ldc + v * WIDTH) = sum[r][v];
}

#define TILE(name, rows, registers)                                                         \
  static void name(                                                                         \
      size_t depth, const float *a, const float *b, size_t b_step, size_t b_pair, float *c, \
      size_t ldc, bool fresh, const float *next) {                                          \
    tile(rows, registers, depth, a, b, b_step, b_pair, c, ldc, fresh, next);                \
  }
#define NARROW(rows) TILE(tile_##rows##_2, rows, 2)
#define WIDE(rows) TILE(tile_##rows##_4, rows, 4)

NARROW(1) NARROW(2) NARROW(3) NARROW(4) NARROW(5) NARROW(6)
WIDE(1) WIDE(2) WIDE(3)
#if TILE_ROWS >= 8
NARROW(7) NARROW(8)
#endif
#if TILE_ROWS == 14
NARROW(9) NARROW(10) NARROW(11) NARROW(12) NARROW(13) NARROW(14)
WIDE(4) WIDE(5) WIDE(6)
#endif
#undef TILE
#undef NARROW
#undef WIDE

/// [rows − 1], two registers wide.
static tile_function *const narrow_tiles[TILE_ROWS] = {
    tile_1_2, tile_2_2, tile_3_2, tile_4_2, tile_5_2, tile_6_2,
#if TILE_ROWS >= 8
    tile_7_2, tile_8_2,
#endif
#if TILE_ROWS == 14
    tile_9_2, tile_10_2, tile_11_2, tile_12_2, tile_13_2, tile_14_2,
#endif
};

/// [rows − 1], four registers wide.
static tile_function *const wide_tiles[WIDE_ROWS] = {
    tile_1_4, tile_2_4, tile_3_4,
#if TILE_ROWS == 14
    tile_4_4, tile_5_4, tile_6_4,
#endif
};
