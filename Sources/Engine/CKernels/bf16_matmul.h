// bf16 matrix multiplication with the arithmetic of the processors' matrix units; bf16_amx.h runs
// it on such a unit, and bf16_dot.h with AVX-512 BF16. Included once per instruction set.
//
// An element's terms are processed in groups of 32; the last group is padded with zeros. In each
// group the even terms form one chain of multiply-adds from 0 and the odd terms another; then
// C = C + (even + odd). Subnormal numbers are read and written as 0. This order is fixed, so every
// instruction set gives bit-identical results.
//
// op(B) is packed in panels of 16 columns. Two terms of a column are a "pair", one 32-bit word; see
// `ck_bf16_slot`. A panel has the first pair of all its columns, then the second, and so on.

enum {
  /// Terms of a group.
  BF16_GROUP = CK_BF16_GROUP,
  /// Columns of a panel.
  BF16_PANEL = CK_BF16_PANEL,
  /// 32-bit words, each a pair, in a group of a panel.
  BF16_WORDS = BF16_GROUP / 2 * BF16_PANEL,
  /// Whether the two terms of a pair belong to the same chain.
#if defined(DOT_BF16)
  BF16_CHAINED = true,
#else
  BF16_CHAINED = false,
#endif
#if defined(MATRIX_TILES)
  /// A strip is a tile of 16 rows; two strips are multiplied with two panels at a time.
  BF16_ROWS = 16,
  BF16_SIDE = 2,
  BF16_BYTES = 2,
  /// Terms processed at a time, so that two strips stay in the L1 cache.
  BF16_DEPTH = 640,
#elif defined(DOT_BF16)
  /// A strip times two panels, with an even and an odd chain for each element, fills the registers.
  BF16_ROWS = 6,
  BF16_SIDE = 2,
  BF16_BYTES = 2,
  /// Terms processed at a time, so that the panels stay in the L1 cache for all strips.
  BF16_DEPTH = 256,
#else
  /// Rows of A that are multiplied together, a "strip", and panels at a time: with an even and an
  /// odd chain for each element they fill the registers.
  BF16_ROWS = WIDTH == 16 ? 6 : 2,
  BF16_SIDE = WIDTH == 16 ? 2 : 1,
  /// Registers that hold one row of a panel.
  BF16_REGISTERS = BF16_PANEL / WIDTH,
  /// Bytes of each element of a strip, which is stored as a float.
  BF16_BYTES = 4,
  /// Terms processed at a time, so that the panels, as floats, stay in the L1 cache for all strips.
  BF16_DEPTH = 256,
  /// From this many strips on, a panel's pairs are split into floats once and not for each strip.
  BF16_APART = 3,
#endif
};

/// The term in the lower (0) or upper (1) half of pair `p`: the inverse of `ck_bf16_slot`.
#define PAIR_TERM(p, half) (BF16_CHAINED ? (p) / 2 * 4 + (p) % 2 + 2 * !(half) : 2 * (p) + (half))

#define PAIR_TERMS(h)                                                                          \
  PAIR_TERM(0, h), PAIR_TERM(1, h), PAIR_TERM(2, h), PAIR_TERM(3, h), PAIR_TERM(4, h),         \
      PAIR_TERM(5, h), PAIR_TERM(6, h), PAIR_TERM(7, h), PAIR_TERM(8, h), PAIR_TERM(9, h),     \
      PAIR_TERM(10, h), PAIR_TERM(11, h), PAIR_TERM(12, h), PAIR_TERM(13, h), PAIR_TERM(14, h), \
      PAIR_TERM(15, h)

/// The first 32 terms of a row as sixteen pairs; terms from `count` on are 0.
INLINE void row_pairs(uint32_t *to, const float *from, size_t count) {
  v16 low, high = 0;
  if (count >= BF16_GROUP) {
    low = load16(from, LANES);
    high = load16(from + LANES, LANES);
  } else {
    low = load16(from, count < LANES ? count : LANES);
    if (count > LANES) high = load16(from + LANES, count - LANES);
  }
#if defined(ROUNDS_BF16)
  const u16 order = (u16){PAIR_TERMS(0)} | (u16){PAIR_TERMS(1)} << 16;
  _mm512_storeu_si512(to, _mm512_permutexvar_epi16((__m512i)order, round32_bf16(low, high)));
#else
  *(u16_unaligned *)to = pairs16(
      __builtin_shufflevector(low, high, PAIR_TERMS(0)),
      __builtin_shufflevector(low, high, PAIR_TERMS(1)));
#endif
}

/// The first 32 terms of `width` ≤ 16 columns as sixteen pairs each, side by side. Terms are `step`
/// apart; those from `count` on are 0.
INLINE void column_pairs(uint32_t *to, const float *from, size_t step, size_t width, size_t count) {
  if (width == LANES && count >= BF16_GROUP) {
#pragma clang loop unroll_count(2)
    for (size_t p = 0; p < LANES; p++)
      *(u16_unaligned *)(to + p * LANES) = pairs16(
          load16(from + PAIR_TERM(p, 0) * step, LANES),
          load16(from + PAIR_TERM(p, 1) * step, LANES));
    return;
  }
  for (size_t p = 0; p < LANES; p++) {
    v16 halves[2] = {0};
    for (int h = 0; h < 2; h++)
      if (PAIR_TERM(p, h) < count) halves[h] = load16(from + PAIR_TERM(p, h) * step, width);
    *(u16_unaligned *)(to + p * LANES) = pairs16(halves[0], halves[1]);
  }
}

/// Packs one group of sixteen columns of op(B) from a transposed B.
static void pack_transposed_pairs(
    uint32_t *to, const ck_matmul_args *args, size_t column, size_t term) {
  uint32_t rows[BF16_WORDS];
  for (size_t j = 0; j < BF16_PANEL; j++) {
    if (column + j < args->n)
      row_pairs(
          rows + j * LANES, args->b + (column + j) * args->ldb + term, args->k - term);
    else
      memset(rows + j * LANES, 0, LANES * sizeof(uint32_t));
  }
  transpose((float *)to, BF16_PANEL, (const float *)rows, LANES, BF16_PANEL, LANES);
}

/// The same from an untransposed B.
static void pack_pairs(
    uint32_t *to, const ck_matmul_args *args, size_t column, size_t term) {
  const size_t left = args->n - column, width = left < BF16_PANEL ? left : BF16_PANEL;
  column_pairs(to, args->b + term * args->ldb + column, args->ldb, width, args->k - term);
}

/// Packs panels [begin, end) of op(B); `panels` points to panel 0.
static void bf16_panels(const ck_matmul_args *args, void *panels, size_t begin, size_t end) {
  const size_t words = ck_bf16_terms(args->k) / 2 * BF16_PANEL;
  // A few panels at a time, to read whole cache lines but from few memory pages at once.
  enum { AT_ONCE = 8 };
  for (size_t first = begin; first < end; first += AT_ONCE) {
    const size_t last = first + AT_ONCE < end ? first + AT_ONCE : end;
    for (size_t term = 0; term < args->k; term += BF16_GROUP)
      for (size_t panel = first; panel < last; panel++) {
        uint32_t *to = (uint32_t *)panels + panel * words + term / 2 * BF16_PANEL;
        if (args->transpose_b)
          pack_transposed_pairs(to, args, panel * BF16_PANEL, term);
        else
          pack_pairs(to, args, panel * BF16_PANEL, term);
      }
  }
}

/// The columns of C that a step beginning with `panel` computes.
INLINE size_t bf16_width(const ck_bf16_matmul_args *work, size_t panel) {
  const size_t end = panel + BF16_SIDE < work->panels_end ? panel + BF16_SIDE : work->panels_end;
  const size_t columns = end * BF16_PANEL, n = work->args->n;
  return (columns < n ? columns : n) - panel * BF16_PANEL;
}

#if defined(MATRIX_TILES)
#include "bf16_amx.h"
#elif defined(DOT_BF16)
#include "bf16_dot.h"
#else
/// Packs strips [begin, end) of op(A): for each term, the elements of all rows side by side.
static void bf16_rows(const ck_matmul_args *args, void *strips, size_t begin, size_t end) {
  const size_t terms = ck_bf16_terms(args->k);
  for (size_t s = begin; s < end; s++) {
    const size_t row = s * BF16_ROWS, left = args->m - row;
    const size_t rows = left < BF16_ROWS ? left : BF16_ROWS;
    float *to = (float *)strips + row * terms;
    if (args->transpose_a) {
      const float *from = args->a + row;
      // With a constant size, memcpy becomes two instructions instead of a call.
      if (rows == BF16_ROWS)
        for (size_t p = 0; p < args->k; p++)
          memcpy(to + p * BF16_ROWS, from + p * args->lda, BF16_ROWS * sizeof(float));
      else
        for (size_t p = 0; p < args->k; p++)
          memcpy(to + p * rows, from + p * args->lda, rows * sizeof(float));
    } else {
      transpose(to, rows, args->a + row * args->lda, args->lda, rows, args->k);
    }
    memset(to + args->k * rows, 0, (terms - args->k) * rows * sizeof(float));
    for (size_t i = 0; i < terms * rows; i += LANES)
      store16(to + i, LANES, round16_bf16(load16(to + i, LANES)));
  }
}

/// c (rows, columns of the panels) += a strip times one panel, or two that are `pair` words apart.
/// With `fresh` c is overwritten.
///
/// - apart: the pairs were split into floats by `unpack_bf16`.
INLINE void bf16_tile(
    const int rows, const int panels, const bool apart, size_t depth, const float *a,
    const uint32_t *b, size_t pair, float *c, size_t ldc, bool fresh) {
  enum { MOST = BF16_SIDE * BF16_REGISTERS };
  const int registers = panels * BF16_REGISTERS;
  for (size_t term = 0; term < depth; term += BF16_GROUP, fresh = false) {
    vf even[BF16_ROWS][MOST], odd[BF16_ROWS][MOST];
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++)
#pragma clang loop unroll(full)
      for (int v = 0; v < registers; v++) even[r][v] = odd[r][v] = 0;
#pragma clang loop unroll_count(2)
    for (size_t p = 0; p < BF16_GROUP / 2; p++, a += 2 * rows) {
      vf first[MOST], second[MOST];
#pragma clang loop unroll(full)
      for (int v = 0; v < registers; v++) {
        const size_t place = v / BF16_REGISTERS ? pair : 0;
        const uint32_t *from = b + place + v % BF16_REGISTERS * WIDTH;
        const vu pairs = *(const vu_unaligned *)from;
        first[v] = (vf)(apart ? pairs : pairs << 16);
        second[v] =
            (vf)(apart ? *(const vu_unaligned *)(from + BF16_PANEL) : pairs & 0xffff0000);
      }
      b += apart ? 2 * BF16_PANEL : BF16_PANEL;
#pragma clang loop unroll(full)
      for (int r = 0; r < rows; r++) {
        const vf x = (vf)(a[r]), y = (vf)(a[rows + r]);
#pragma clang loop unroll(full)
        for (int v = 0; v < registers; v++) {
          even[r][v] = __builtin_elementwise_fma(x, first[v], even[r][v]);
          odd[r][v] = __builtin_elementwise_fma(y, second[v], odd[r][v]);
        }
      }
    }
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++)
#pragma clang loop unroll(full)
      for (int v = 0; v < registers; v++) {
        vf_unaligned *place = (vf_unaligned *)(c + (size_t)r * ldc + v * WIDTH);
        *place = (fresh ? (vf)(0) : *place) + (even[r][v] + odd[r][v]);
      }
  }
}

typedef void bf16_function(
    size_t depth, const float *a, const uint32_t *b, size_t pair, float *c, size_t ldc,
    bool fresh);

#define BF16_TILE(rows, panels)                                                               \
  static void bf16_tile_##rows##_##panels(                                                    \
      size_t depth, const float *a, const uint32_t *b, size_t pair, float *c, size_t ldc,     \
      bool fresh) {                                                                           \
    bf16_tile(rows, panels, false, depth, a, b, pair, c, ldc, fresh);                         \
  }                                                                                           \
  static void apart_tile_##rows##_##panels(                                                   \
      size_t depth, const float *a, const uint32_t *b, size_t pair, float *c, size_t ldc,     \
      bool fresh) {                                                                           \
    bf16_tile(rows, panels, true, depth, a, b, pair, c, ldc, fresh);                          \
  }
BF16_TILE(1, 1) BF16_TILE(2, 1)
#if WIDTH == 16
BF16_TILE(3, 1) BF16_TILE(4, 1) BF16_TILE(5, 1) BF16_TILE(6, 1)
BF16_TILE(1, 2) BF16_TILE(2, 2) BF16_TILE(3, 2) BF16_TILE(4, 2) BF16_TILE(5, 2) BF16_TILE(6, 2)
#endif
#undef BF16_TILE

/// [apart][panels − 1][rows − 1]
static bf16_function *const bf16_tiles[2][BF16_SIDE][BF16_ROWS] = {
#if WIDTH == 16
#define TILES(kind, panels) \
  {kind##_1_##panels, kind##_2_##panels, kind##_3_##panels, \
   kind##_4_##panels, kind##_5_##panels, kind##_6_##panels}
    {TILES(bf16_tile, 1), TILES(bf16_tile, 2)},
    {TILES(apart_tile, 1), TILES(apart_tile, 2)},
#undef TILES
#else
    {{bf16_tile_1_1, bf16_tile_2_1}},
    {{apart_tile_1_1, apart_tile_2_1}},
#endif
};

/// Splits a panel's pairs into floats: for each p the even terms of all columns, then the odd ones.
static void unpack_bf16(float *to, const uint32_t *panel, size_t depth) {
  for (size_t p = 0; p < depth / 2; p++, panel += BF16_PANEL, to += 2 * BF16_PANEL)
    for (int v = 0; v < BF16_REGISTERS; v++) {
      const vu pairs = *(const vu_unaligned *)(panel + v * WIDTH);
      *(vf_unaligned *)(to + v * WIDTH) = (vf)(pairs << 16);
      *(vf_unaligned *)(to + BF16_PANEL + v * WIDTH) = (vf)(pairs & 0xffff0000);
    }
}

/// Multiplies one strip with one or two panels into `width` columns of C.
static void bf16_strip(
    size_t rows, bool apart, size_t depth, const float *a, const uint32_t *b, size_t pair,
    float *c, size_t ldc, size_t width, bool fresh) {
  const size_t panels = (width + BF16_PANEL - 1) / BF16_PANEL;
  bf16_function *const tile = bf16_tiles[apart][panels - 1][rows - 1];
  if (width % BF16_PANEL == 0) {
    tile(depth, a, b, pair, c, ldc, fresh);
    return;
  }
  enum { COLUMNS = BF16_SIDE * BF16_PANEL };
  float whole[BF16_ROWS * COLUMNS] = {0};
  if (!fresh) copy_rows(whole, COLUMNS, c, ldc, rows, width);
  tile(depth, a, b, pair, whole, COLUMNS, fresh);
  copy_rows(c, ldc, whole, COLUMNS, rows, width);
}

/// Multiplies the strips with the panels into C.
static void bf16_matmul_job(const ck_bf16_matmul_args *work) {
  const ck_matmul_args *args = work->args;
  const size_t terms = ck_bf16_terms(args->k), words = work->panel_terms / 2 * BF16_PANEL;
  const bool apart = work->strips_end - work->strip >= BF16_APART;
  float floats[BF16_SIDE * BF16_DEPTH * BF16_PANEL] __attribute__((aligned(64)));
  const uint64_t before = flush_begin();
  for (size_t term = 0; term < terms; term += BF16_DEPTH) {
    const size_t depth = terms - term < BF16_DEPTH ? terms - term : BF16_DEPTH;
    const bool fresh = term == 0 && !args->accumulate && !args->bias;
    for (size_t panel = work->panel; panel < work->panels_end; panel += BF16_SIDE) {
      const size_t width = bf16_width(work, panel), column = panel * BF16_PANEL;
      const uint32_t *b =
          (const uint32_t *)work->panels + panel * words +
          (work->panel_term + term) / 2 * BF16_PANEL;
      size_t pair = words;
      if (apart) {
        for (size_t p = 0; p * BF16_PANEL < width; p++)
          unpack_bf16(floats + p * depth * BF16_PANEL, b + p * words, depth);
        b = (const uint32_t *)floats;
        pair = depth * BF16_PANEL;
      }
      for (size_t s = work->strip; s < work->strips_end; s++) {
        const size_t row = s * BF16_ROWS, below = args->m - row;
        const size_t rows = below < BF16_ROWS ? below : BF16_ROWS;
        float *c = args->c + row * args->ldc + column;
        const float *a = (const float *)work->strips + row * work->strip_terms +
                         (work->strip_term + term) * rows;
        if (args->bias && term == 0) copy_bias(args, c, column, rows, width);
        // Prefetch C of the next strip while this one is multiplied.
        for (size_t r = BF16_ROWS; r < 2 * BF16_ROWS && r < below; r++)
          for (size_t i = 0; i < width; i += LANES)
            __builtin_prefetch(c + r * args->ldc + i, 1);
        bf16_strip(rows, apart, depth, a, b, pair, c, args->ldc, width, fresh);
      }
    }
  }
  flush_end(before);
}
#endif
