// bf16 matrix multiplication with VDPBF16PS; bf16_matmul.h defines the arithmetic. Included by
// bf16_matmul.h.
//
// The instruction is two chained multiply-adds on a pair of each operand, the upper half first. So
// that it continues one chain, this set pairs the terms 4j and 4j + 2 for the even chain, and
// 4j + 1 and 4j + 3 for the odd one: see `ck_bf16_slot`.

enum {
  /// Terms for which a task's strips stay in the L2 cache while all its panels pass.
  BF16_SPAN = 4 * BF16_DEPTH,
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

/// One strip times one panel, or two that are `pair` words apart.
typedef struct {
  size_t depth, pair;
  const uint32_t *a, *b;
  float *c;
  size_t ldc;
  /// What the sums begin with: C, or with a `step` of 0 the bias or zeros.
  const float *from;
  size_t step;
} bf16_step;

typedef __m512 bf16_sums[BF16_ROWS][BF16_SIDE];

/// Continues a row's chains with one pair.
INLINE void chain_row(
    const int panels, __m512 sum[BF16_SIDE], uint32_t pair, const __m512i columns[BF16_SIDE]) {
  const __m512i terms = _mm512_set1_epi32((int)pair);
#pragma clang loop unroll(full)
  for (int v = 0; v < panels; v++)
    // In assembly, so that the compiler keeps the order of the instructions.
    __asm__ volatile("vdpbf16ps %2, %1, %0" : "+v"(sum[v]) : "v"(terms), "v"(columns[v]));
}

/// Adds a group's sums of row `r` to C.
INLINE void finish_row(const int panels, const bf16_step *s, int r, const __m512 sum[BF16_SIDE]) {
#pragma clang loop unroll(full)
  for (int v = 0; v < panels; v++)
    _mm512_storeu_ps(
        s->c + r * s->ldc + v * LANES, _mm512_loadu_ps(s->from + r * s->step + v * LANES) + sum[v]);
}

/// Computes a group's even chains, then its odd ones.
///
/// - follows: `even` and `odd` hold the previous group's chains. Their additions and stores are
///   spread over the first multiplications, which otherwise would wait for them.
INLINE void bf16_group(
    const int rows, const int panels, const bool follows, bf16_sums even, bf16_sums odd,
    const bf16_step *s) {
#pragma clang loop unroll(full)
  for (int i = 0; i < LANES; i++) {
    const int chain = i / 8, word = i % 8 * 2 + chain;
    __m512i columns[BF16_SIDE];
#pragma clang loop unroll(full)
    for (int v = 0; v < panels; v++)
      columns[v] = _mm512_loadu_si512(s->b + (v ? s->pair : 0) + word * BF16_PANEL);
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++) {
      __m512 *sum = chain ? odd[r] : even[r];
#pragma clang loop unroll(full)
      for (int v = 0; v < panels; v++) {
        if (follows && i == 0)
          __asm__ volatile("vaddps %0, %1, %0" : "+v"(odd[r][v]) : "v"(sum[v]));
        if (i % 8 == 0) sum[v] = _mm512_setzero_ps();
      }
      chain_row(panels, sum, s->a[r * LANES + word], columns);
    }
    if (follows && i >= 1 && i <= rows) finish_row(panels, s, i - 1, odd[i - 1]);
  }
}

INLINE void bf16_tile(const int rows, const int panels, bf16_step s) {
  bf16_sums even, odd;
  bf16_group(rows, panels, false, even, odd, &s);
  for (size_t term = BF16_GROUP; term < s.depth; term += BF16_GROUP) {
    s.a += BF16_ROWS * LANES;
    s.b += BF16_WORDS;
    bf16_group(rows, panels, true, even, odd, &s);
    s.from = s.c;
    s.step = s.ldc;
  }
#pragma clang loop unroll(full)
  for (int r = 0; r < rows; r++) {
    for (int v = 0; v < panels; v++) odd[r][v] = even[r][v] + odd[r][v];
    finish_row(panels, &s, r, odd[r]);
  }
}

#define BF16_TILE(rows, panels) \
  static void bf16_tile_##rows##_##panels(const bf16_step *s) { bf16_tile(rows, panels, *s); }
BF16_TILE(1, 1) BF16_TILE(2, 1) BF16_TILE(3, 1) BF16_TILE(4, 1) BF16_TILE(5, 1) BF16_TILE(6, 1)
BF16_TILE(1, 2) BF16_TILE(2, 2) BF16_TILE(3, 2) BF16_TILE(4, 2) BF16_TILE(5, 2) BF16_TILE(6, 2)
#undef BF16_TILE

/// [panels − 1][rows − 1]
static void (*const bf16_tiles[BF16_SIDE][BF16_ROWS])(const bf16_step *) = {
    {bf16_tile_1_1, bf16_tile_2_1, bf16_tile_3_1, bf16_tile_4_1, bf16_tile_5_1, bf16_tile_6_1},
    {bf16_tile_1_2, bf16_tile_2_2, bf16_tile_3_2, bf16_tile_4_2, bf16_tile_5_2, bf16_tile_6_2},
};

/// Runs a step on `rows` rows and `width` columns of C.
INLINE void bf16_strip(const bf16_step *s, size_t rows, size_t width) {
  void (*const tile)(const bf16_step *) = bf16_tiles[width > BF16_PANEL][rows - 1];
  if (width % BF16_PANEL == 0) {
    tile(s);
    return;
  }
  enum { COLUMNS = BF16_SIDE * BF16_PANEL };
  float whole[BF16_ROWS * COLUMNS] = {0};
  copy_rows(whole, COLUMNS, s->from, s->step, rows, width);
  bf16_step padded = *s;
  padded.from = padded.c = whole;
  padded.step = padded.ldc = COLUMNS;
  tile(&padded);
  copy_rows(s->c, s->ldc, whole, COLUMNS, rows, width);
}

/// Multiplies all strips with the terms [term, term + depth) of up to two panels.
///
/// - next: the first panel's words for the following call, which are prefetched.
static void bf16_block(
    const ck_bf16_matmul_args *work, size_t panel, size_t term, size_t depth,
    const uint32_t *next) {
  static const float zeros[BF16_SIDE * BF16_PANEL];
  const ck_matmul_args *args = work->args;
  const size_t words = work->panel_terms / 2 * BF16_PANEL, width = bf16_width(work, panel);
  const size_t strips = work->strips_end - work->strip, column = panel * BF16_PANEL;
  bf16_step s = {.depth = depth, .pair = words, .ldc = args->ldc};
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
    for (size_t i = 0; i < lines; i++, next += LANES) {
      __builtin_prefetch(next, 0, 2);
      __builtin_prefetch(next + words, 0, 2);
    }
    // Later blocks find C in the cache, as do the short sums of attention scores.
    if (term == 0 && depth > 2 * BF16_GROUP)
      for (size_t r = BF16_ROWS; r < 2 * BF16_ROWS && r < below; r++) {
        __builtin_prefetch(s.c + r * s.ldc, 1);
        __builtin_prefetch(s.c + r * s.ldc + LANES, 1);
      }
    bf16_strip(&s, below < BF16_ROWS ? below : BF16_ROWS, width);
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
