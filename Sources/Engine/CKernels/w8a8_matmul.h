// Multiplies the strips and panels of w8a8_operands.h, tile by tile. Included once per instruction
// set.

/// As `w8a8_block`, for 16-bit codes.
INLINE void w16a16_block(const int rows, vi sum[W8A8_ROWS][2], const int32_t *a, const vi *b) {
#pragma clang loop unroll_count(2)
  for (int pair = 0; pair < W8A8_QUADS; pair++) {
    const vi columns[2] = {b[2 * pair], b[2 * pair + 1]};
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++) {
      const vi terms = int8_terms(a + r * W8A8_QUADS + pair);
#pragma clang loop unroll(full)
      for (int v = 0; v < 2; v++) {
        sum[r][v] = dot2(sum[r][v], columns[v], terms);
        KEEP_IN_ORDER(sum[r][v]);
      }
    }
  }
}

#if defined(DOT_AVX2)
/// As `w8a8_block`, for unsigned activations and narrow weights.
INLINE void narrow_block(const int rows, vi sum[W8A8_ROWS][2], const int32_t *a, const vi *b) {
#pragma clang loop unroll_count(2)
  for (int quad = 0; quad < W8A8_QUADS; quad += 2, a += 2, b += 4)
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++) {
      const vi first = int8_terms(a + r * W8A8_QUADS), second = int8_terms(a + r * W8A8_QUADS + 1);
#pragma clang loop unroll(full)
      for (int v = 0; v < 2; v++) {
        sum[r][v] += widened((vi)_mm256_add_epi16(
            _mm256_maddubs_epi16((__m256i)first, (__m256i)b[v]),
            _mm256_maddubs_epi16((__m256i)second, (__m256i)b[2 + v])));
        KEEP_IN_ORDER(sum[r][v]);
      }
    }
}
#endif

/// sum (rows, 2) += one block of a strip times one of a panel.
///
/// - a: its rows are `row_step` words apart, its quads `quad_step`.
/// - bits: 8, or 7 if the panel's codes are unsigned and no pair of products overflows.
INLINE void w8a8_block(
    const int rows, vi sum[W8A8_ROWS][2], const int32_t *a, const int row_step, const int quad_step,
    const vi *b, const int bits) {
#if defined(DOT_SDOT)
  // One load gives four quads of a row or, if rows are neighbours, one quad of four rows.
  (void)bits;
#pragma clang loop unroll(disable)
  for (int first = 0; first < W8A8_QUADS; first += 4, a += 4 * quad_step, b += 8)
#pragma clang loop unroll(full)
    for (int quad = 0; quad < 4; quad++)
#pragma clang loop unroll(full)
      for (int r = 0; r < rows; r++) {
        const int word = r * row_step + quad * quad_step;
        const vi terms = int8_lanes(a + word / 4 * 4);
#pragma clang loop unroll(full)
        for (int v = 0; v < 2; v++)
          sum[r][v] = dot4_lane(sum[r][v], b[2 * quad + v], terms, word % 4);
      }
#else
#pragma clang loop unroll_count(2)
  for (int quad = 0; quad < W8A8_QUADS; quad++) {
#if defined(DOT_VNNI)
    const ready_quad columns[2] = {b[2 * quad], b[2 * quad + 1]};
#else
    const ready_quad columns[2] = {
        int8_ready(b[2 * quad], bits), int8_ready(b[2 * quad + 1], bits)};
#endif
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++) {
      const vi terms = int8_terms(a + r * row_step + quad * quad_step);
#pragma clang loop unroll(full)
      for (int v = 0; v < 2; v++) {
        const vi partial = dot4(partial_begin(sum[r][v]), columns[v], terms, bits);
        sum[r][v] = partial_end(sum[r][v], partial);
        KEEP_IN_ORDER(sum[r][v]);
      }
    }
  }
#endif
}

/// One strip times one panel.
typedef struct {
  /// Of a row's codes.
  size_t bytes;
  const int32_t *strip;
  const vi *panel;
  float *c;
  size_t ldc;
  /// What the products are added to: C, or with a `step` of 0 the bias or zeros.
  const float *from;
  size_t step;
  /// For each block of terms, `lines` cache lines from `next` on are prefetched.
  const uint8_t *next;
  size_t lines;
  const ck_w8a8_spill *spills;
  bool is_unsigned, is_wide;
  /// The update: `left`, stored as (rank, W8A8_ROWS), times `right` (rank, PANEL).
  size_t rank;
  const float *left, *right;
} w8a8_step;

INLINE void w8a8_tile(const int rows, const bool is_unsigned, const bool is_wide, w8a8_step s) {
  vi sum[W8A8_ROWS][2];
#pragma clang loop unroll(full)
  for (int r = 0; r < rows; r++)
    for (int v = 0; v < 2; v++)
      sum[r][v] = is_unsigned ? s.panel[2 + v] : (vi)(s.strip[r * W8A8_QUADS + 1]);
  const int32_t *a = s.strip;
  const vi *b = s.panel + 4;
  for (size_t byte = 0; byte < s.bytes; byte += W8A8_BLOCK, b += 2 * W8A8_QUADS) {
    for (size_t i = 0; i < s.lines; i++, s.next += 64) __builtin_prefetch(s.next, 0, 2);
    // Two rows of C at a time, because more misses at once would stall the loop.
    for (size_t r = byte / (W8A8_BLOCK / 2), end = r + 2; r < end && r < (size_t)rows; r++)
      for (int i = 0; i < PANEL; i += LANES) __builtin_prefetch(s.c + r * s.ldc + i, 1);
    a += W8A8_ROWS * W8A8_QUADS;
#if defined(DOT_AVX2)
    if (is_unsigned) narrow_block(rows, sum, a, b);
#endif
    if (is_wide) w16a16_block(rows, sum, a, b);
    else if (!is_unsigned) w8a8_block(rows, sum, a, W8A8_QUADS, 1, b, W8A8_SPILLS ? 7 : 8);
  }
  vf result[W8A8_ROWS][2];
#pragma clang loop unroll(full)
  for (int r = 0; r < rows; r++) {
#if defined(DOT_AVX512)
#pragma clang loop unroll(disable)
    for (int32_t i = 0; !is_wide && i < s.strip[r * W8A8_QUADS + 2]; i++) {
      const ck_w8a8_spill *spill = s.spills + i * W8A8_ROWS + r;
      const vi terms = int8_terms(&spill->codes), *weights = s.panel + 4 + 2 * (size_t)spill->quad;
      for (int v = 0; v < 2; v++)
        sum[r][v] += widened(dot4(0, int8_ready(weights[v], 7), terms, 7));
    }
#endif
    const float scale = __builtin_bit_cast(float, s.strip[r * W8A8_QUADS]);
#pragma clang loop unroll(full)
    for (int v = 0; v < 2; v++)
      result[r][v] = __builtin_elementwise_fma(
          AS_FLOATS(sum[r][v]) * scale, (vf)s.panel[v],
          (vf)(*(const vf_unaligned *)(s.from + r * s.step + v * WIDTH)));
  }
  for (size_t p = 0; p < s.rank; p++)
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++)
      for (int v = 0; v < 2; v++)
        result[r][v] = __builtin_elementwise_fma(
            (vf)(s.left[p * W8A8_ROWS + r]), ((const vf *)s.right)[2 * p + v], result[r][v]);
#pragma clang loop unroll(full)
  for (int r = 0; r < rows; r++)
    for (int v = 0; v < 2; v++) *(vf_unaligned *)(s.c + r * s.ldc + v * WIDTH) = result[r][v];
}

#define W8A8_TILE(rows)                                                      \
  static void w8a8_tile_##rows(const w8a8_step *s) {                         \
    if (s->is_wide) w8a8_tile(rows, false, true, *s);                        \
    else if (WIDTH == 8 && s->is_unsigned) w8a8_tile(rows, true, false, *s); \
    else w8a8_tile(rows, false, false, *s);                                  \
  }
W8A8_TILE(1) W8A8_TILE(2) W8A8_TILE(3) W8A8_TILE(4)
#if WIDTH == 16 || defined(DOT_SDOT)
W8A8_TILE(5) W8A8_TILE(6) W8A8_TILE(7) W8A8_TILE(8)
#endif
#if WIDTH == 16
W8A8_TILE(9) W8A8_TILE(10) W8A8_TILE(11) W8A8_TILE(12)
#endif
#undef W8A8_TILE

/// [rows − 1]
static void (*const w8a8_tiles[W8A8_ROWS])(const w8a8_step *) = {
    w8a8_tile_1, w8a8_tile_2, w8a8_tile_3, w8a8_tile_4,
#if WIDTH == 16 || defined(DOT_SDOT)
    w8a8_tile_5, w8a8_tile_6, w8a8_tile_7, w8a8_tile_8,
#endif
#if WIDTH == 16
    w8a8_tile_9, w8a8_tile_10, w8a8_tile_11, w8a8_tile_12,
#endif
};

/// Runs a step on `rows` rows and `width` columns of C.
INLINE void w8a8_strip(const w8a8_step *s, size_t rows, size_t width) {
  if (width == PANEL) {
    w8a8_tiles[rows - 1](s);
    return;
  }
  float whole[W8A8_ROWS * PANEL] = {0};
  copy_rows(whole, PANEL, s->from, s->step, rows, width);
  w8a8_step padded = *s;
  padded.from = padded.c = whole;
  padded.step = padded.ldc = PANEL;
  w8a8_tiles[rows - 1](&padded);
  copy_rows(s->c, s->ldc, whole, PANEL, rows, width);
}

/// Multiplies the rows [begin, end), which begin a strip, with all columns, panel by panel.
static void w8a8_matmul_job(
    ck_workspace *space, const ck_matmul_args *args, void *strips, size_t begin, size_t end) {
  static const float zeros[PANEL];
  const size_t count = (end - begin + W8A8_ROWS - 1) / W8A8_ROWS;
  const ck_matmul_args *update = args->update;
  w8a8_step s = {
      .bytes = ck_code_bytes(args->k, args->integers), .ldc = args->ldc,
      .lines = (PANEL + count - 1) / count, .is_unsigned = is_unsigned(args),
      .is_wide = args->integers == CK_W16A16, .rank = update ? update->k : 0};
  const size_t bytes = PANEL * (8 + s.bytes);
  float *right = ck_buffer_reserve(&space->packed_b, s.rank * (PANEL + count * W8A8_ROWS));
  float *left = right + s.rank * PANEL;
  for (size_t row = begin; update && row < end; row += W8A8_ROWS)
    transpose(
        left + (row - begin) * s.rank, W8A8_ROWS, update->a + row * update->lda, update->lda,
        end - row < W8A8_ROWS ? end - row : W8A8_ROWS, s.rank);
  s.right = right;
  for (size_t column = 0; column < args->n; column += PANEL) {
    const size_t width = args->n - column < PANEL ? args->n - column : PANEL;
    const uint8_t *panel =
        (const uint8_t *)args->panels + (args->first_column + column) / PANEL * bytes;
    s.panel = (const vi *)panel;
    if (update) pack_b(right, update, args->first_column + column, width, 0, s.rank);
    // The strips share the prefetching of the next panel. A single one prefetches its own.
    s.next = panel + (count > 1 ? bytes : 4096);
    for (size_t row = begin; row < end; row += W8A8_ROWS) {
      const size_t rows = end - row < W8A8_ROWS ? end - row : W8A8_ROWS;
      s.strip = (const int32_t *)w8a8_strip_row(strips, args, row);
      s.left = left + (row - begin) * s.rank;
      if (W8A8_SPILLS) s.spills = w8a8_spills(args, strips, row);
      s.c = args->c + row * s.ldc + column;
      s.from = args->accumulate ? s.c : args->bias ? args->bias + column : zeros;
      s.step = args->accumulate ? s.ldc : 0;
      w8a8_strip(&s, rows, width);
      s.next += s.lines * s.bytes;
    }
  }
}
