// bf16 matrix multiplication with VDPBF16PS; bf16_matmul.h defines the arithmetic. Included by
// bf16_matmul.h.
//
// The instruction is two chained multiply-adds on a pair of each operand, the upper half first. So
// that it continues one chain, this set pairs the terms 4j and 4j + 2 for the even chain, and
// 4j + 1 and 4j + 3 for the odd one: see `ck_bf16_slot`.

enum {
  /// Terms for which a task's strips stay in the L2 cache while all its panels pass.
  BF16_SPAN = 1024,
};

/// Where a row's pairs of one group are. A strip has them row by row for one group after the other.
INLINE uint32_t *pairs_of(const void *strips, size_t terms, size_t row, size_t term) {
  return (uint32_t *)strips + (row / BF16_ROWS * terms + term) * BF16_ROWS / 2 +
         row % BF16_ROWS * LANES;
}

/// Packs one group of up to sixteen rows of op(A) from a transposed A.
INLINE void pack_transposed_rows(
    void *strips, const ck_matmul_args *args, size_t row, size_t rows, size_t term) {
  uint32_t pairs[LANES * LANES], by_row[LANES * LANES];
  column_pairs(pairs, args->a + term * args->lda + row, args->lda, rows, args->k - term);
  transpose((float *)by_row, LANES, (const float *)pairs, LANES, LANES, LANES);
  for (size_t r = 0; r < rows; r++)
    memcpy(pairs_of(strips, ck_bf16_terms(args->k), row + r, term), by_row + r * LANES, 64);
}

/// Packs strips [begin, end) of op(A).
static void bf16_rows(const ck_matmul_args *args, void *strips, size_t begin, size_t end) {
  const size_t terms = ck_bf16_terms(args->k);
  const size_t last = end * BF16_ROWS < args->m ? end * BF16_ROWS : args->m;
  if (args->transpose_a) {
    // Term by term, to read A along its rows.
    for (size_t term = 0; term < terms; term += BF16_GROUP)
      for (size_t row = begin * BF16_ROWS; row < last; row += LANES)
        pack_transposed_rows(strips, args, row, last - row < LANES ? last - row : LANES, term);
    return;
  }
  for (size_t row = begin * BF16_ROWS; row < last; row++) {
    uint32_t *to = pairs_of(strips, terms, row, 0);
    for (size_t term = 0; term < terms; term += BF16_GROUP, to += BF16_ROWS * LANES)
      row_pairs(to, args->a + row * args->lda + term, args->k - term);
  }
}

/// One strip times up to BF16_SIDE panels, which are `stride` words apart.
typedef struct {
  size_t rows, depth, stride;
  const uint32_t *a, *b;
  float *c;
  size_t ldc;
  /// What the sums begin with: C, or with a `step` of 0 the bias or zeros.
  const float *from;
  size_t step;
} bf16_step;

/// A statement for each element (r, v) of a tile of `rows` rows and `panels` registers.
#define EACH_SUM(statement)                                          \
  _Pragma("clang loop unroll(full)") for (int r = 0; r < rows; r++) \
  _Pragma("clang loop unroll(full)") for (int v = 0; v < panels; v++) { statement; }

/// Computes up to two rows of a step. The sums, the even chains and the odd chains each take eight
/// registers, so C is read and written only once.
INLINE void bf16_tile(const int rows, const int panels, const bf16_step *s, size_t row) {
  __m512 sum[2][BF16_SIDE], chains[2][2][BF16_SIDE];
  const uint32_t *a = s->a + row * LANES, *b[BF16_SIDE];
  for (int v = 0; v < panels; v++) b[v] = s->b + v * s->stride;
  EACH_SUM(sum[r][v] = _mm512_loadu_ps(s->from + (row + r) * s->step + v * LANES))
  for (size_t term = 0; term < s->depth; term += BF16_GROUP, a += BF16_ROWS * LANES) {
#pragma clang loop unroll(full)
    for (int i = 0; i < LANES; i++) {
      // The even chains first, unless one row alone has too few to hide the latency.
      const int word = rows == 1 ? i : i % 8 * 2 + i / 8, chain = word % 2;
      __m512i terms[2], columns[BF16_SIDE];
      for (int r = 0; r < rows; r++) terms[r] = _mm512_set1_epi32((int)a[r * LANES + word]);
      for (int v = 0; v < panels; v++) columns[v] = _mm512_loadu_si512(b[v] + word * BF16_PANEL);
      if (word < 2) EACH_SUM(chains[chain][r][v] = _mm512_setzero_ps())
      // In assembly, so that the compiler keeps the order of the instructions.
      EACH_SUM(__asm__ volatile(
          "vdpbf16ps %2, %1, %0" : "+v"(chains[chain][r][v]) : "v"(terms[r]), "v"(columns[v])))
    }
    EACH_SUM(sum[r][v] += chains[0][r][v] + chains[1][r][v])
    for (int v = 0; v < panels; v++) b[v] += BF16_WORDS;
  }
  EACH_SUM(_mm512_storeu_ps(s->c + (row + r) * s->ldc + v * LANES, sum[r][v]))
}
#undef EACH_SUM

#define BF16_TILES(panels)                                             \
  static void bf16_tiles_##panels(const bf16_step *step) {             \
    const bf16_step s = *step;                                         \
    size_t row = 0;                                                    \
    for (; row + 2 <= s.rows; row += 2) bf16_tile(2, panels, &s, row); \
    if (row < s.rows) bf16_tile(1, panels, &s, row);                   \
  }
BF16_TILES(1) BF16_TILES(2) BF16_TILES(3) BF16_TILES(4)
#undef BF16_TILES

/// [panels − 1]
static void (*const bf16_tiles[BF16_SIDE])(const bf16_step *) = {
    bf16_tiles_1, bf16_tiles_2, bf16_tiles_3, bf16_tiles_4};

/// Runs a step on `width` columns of C.
INLINE void bf16_strip(const bf16_step *s, size_t width) {
  void (*const tiles)(const bf16_step *) = bf16_tiles[(width - 1) / BF16_PANEL];
  if (width % BF16_PANEL == 0) {
    tiles(s);
    return;
  }
  enum { COLUMNS = BF16_SIDE * BF16_PANEL };
  float whole[BF16_ROWS * COLUMNS] = {0};
  copy_rows(whole, COLUMNS, s->from, s->step, s->rows, width);
  bf16_step padded = *s;
  padded.from = padded.c = whole;
  padded.step = padded.ldc = COLUMNS;
  tiles(&padded);
  copy_rows(s->c, s->ldc, whole, COLUMNS, s->rows, width);
}

/// Multiplies all strips with the terms [term, term + depth) of up to BF16_SIDE panels.
///
/// - next: the first panel's words for the following call, which are prefetched.
static void bf16_block(
    const ck_bf16_matmul_args *work, size_t panel, size_t term, size_t depth,
    const uint32_t *next) {
  static const float zeros[BF16_SIDE * BF16_PANEL];
  const ck_matmul_args *args = work->args;
  const size_t words = work->panel_terms / 2 * BF16_PANEL, width = bf16_width(work, panel);
  const size_t strips = work->strips_end - work->strip, column = panel * BF16_PANEL;
  bf16_step s = {.depth = depth, .stride = words, .ldc = args->ldc};
  s.b = (const uint32_t *)work->panels + panel * words + (work->panel_term + term) / 2 * BF16_PANEL;
  // The strips share the prefetching. A few would only be held up by it.
  const size_t lines =
      strips > 2 && depth > 2 * BF16_GROUP ? (depth / 2 + strips - 1) / strips : 0;
  for (size_t row = work->strip * BF16_ROWS; row < work->strips_end * BF16_ROWS; row += BF16_ROWS) {
    const size_t below = args->m - row;
    s.a = pairs_of(work->strips, work->strip_terms, row, work->strip_term + term);
    s.c = args->c + row * s.ldc + column;
    const bool continues = term > 0 || args->accumulate;
    s.from = continues ? s.c : args->bias ? args->bias + column : zeros;
    s.step = continues ? s.ldc : 0;
    for (size_t i = 0; i < lines; i++, next += LANES)
      for (size_t v = 0; v < BF16_SIDE; v++) __builtin_prefetch(next + v * words, 0, 2);
    // Later blocks find C in the cache, as do the short sums of attention scores.
    if (term == 0 && depth > 2 * BF16_GROUP)
      for (size_t r = BF16_ROWS; r < 2 * BF16_ROWS && r < below; r++)
        for (size_t v = 0; v < BF16_SIDE; v++) __builtin_prefetch(s.c + r * s.ldc + v * LANES, 1);
    s.rows = below < BF16_ROWS ? below : BF16_ROWS;
    bf16_strip(&s, width);
  }
}

/// Multiplies the strips with the panels into C.
static void bf16_matmul_job(const ck_bf16_matmul_args *work) {
  const size_t terms = ck_bf16_terms(work->args->k), words = work->panel_terms / 2 * BF16_PANEL;
  const uint32_t *panels = (const uint32_t *)work->panels + work->panel_term / 2 * BF16_PANEL;
  const uint64_t before = flush_begin();
  for (size_t first = 0; first < terms; first += BF16_SPAN) {
    const size_t last = first + BF16_SPAN < terms ? first + BF16_SPAN : terms;
    const size_t most = ck_even_depth(last - first, BF16_DEPTH);
    for (size_t panel = work->panel; panel < work->panels_end; panel += BF16_SIDE)
      for (size_t term = first, end; term < last; term = end) {
        end = term + most < last ? term + most : last;
        const size_t next = end < last ? panel * words + end / 2 * BF16_PANEL
                                       : (panel + BF16_SIDE) * words + first / 2 * BF16_PANEL;
        bf16_block(work, panel, term, end - term, panels + next);
      }
  }
  flush_end(before);
}
