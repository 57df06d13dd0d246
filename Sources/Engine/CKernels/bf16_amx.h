// bf16 matrix multiplication on tile registers (AMX); bf16_matmul.h defines the arithmetic.
// Included by bf16_matmul.h.

enum {
  /// Bytes of a tile.
  TILE_BYTES = 1024,
  /// Bytes of panels that all rows are multiplied with before the next panels: they stay in the L2
  /// cache, and C is written row by row. Writing it panel by panel took twice as long.
  NEAR_BYTES = 1 << 20,
};

/// Packs a tile of op(A), sixteen rows of pairs, from a transposed A.
static void pack_tile(uint32_t *to, const ck_matmul_args *args, size_t row, size_t term) {
  const size_t left = args->m - row, rows = left < BF16_ROWS ? left : BF16_ROWS;
  uint32_t pairs[LANES * LANES];
  column_pairs(pairs, args->a + term * args->lda + row, args->lda, rows, args->k - term);
  transpose((float *)to, LANES, (const float *)pairs, LANES, LANES, LANES);
}

/// Packs strips [begin, end) of op(A), each as tiles of 32 terms.
static void bf16_rows(const ck_matmul_args *args, void *strips, size_t begin, size_t end) {
  const size_t terms = ck_bf16_terms(args->k);
  if (args->transpose_a) {
    // Term by term, to read A along its rows.
    for (size_t term = 0; term < terms; term += BF16_GROUP)
      for (size_t s = begin; s < end; s++)
        pack_tile(
            (uint32_t *)strips + (s * BF16_ROWS * terms + term * BF16_ROWS) / 2, args,
            s * BF16_ROWS, term);
    return;
  }
  for (size_t row = begin * BF16_ROWS; row < end * BF16_ROWS; row++) {
    uint32_t *to = (uint32_t *)strips + row / BF16_ROWS * BF16_ROWS * terms / 2 +
                   row % BF16_ROWS * LANES;
    for (size_t term = 0; term < terms; term += BF16_GROUP, to += TILE_BYTES / 4) {
      if (row < args->m)
        row_pairs(to, args->a + row * args->lda + term, args->k - term);
      else
        memset(to, 0, LANES * sizeof(uint32_t));
    }
  }
}

/// One step: one or two strips times one or two panels. Tiles 0 and 1 hold C of the upper strip, 2
/// and 3 that of the lower one; 4 and 5 hold the strips, 6 and 7 the panels.
typedef struct {
  size_t depth;
  const uint8_t *a, *b;
  size_t a_pair, b_pair;  // byte distance to the second strip, and to the second panel
  float *c;
  size_t ldc;
  bool fresh;
  const float *bias;      // initial values of the sums instead of C; NULL: none
} bf16_step;

INLINE void multiply_tiles(const bool rows, const bool columns, const bf16_step *s) {
  const size_t step = s->ldc * sizeof(float);
  float *below = s->c + BF16_ROWS * s->ldc;
  // With a step of 0, all rows of a tile are loaded with the same row, the bias.
  const size_t from_step = s->bias ? 0 : step;
  const float *from = s->bias ? s->bias : s->c, *from_below = s->bias ? s->bias : below;
  if (s->fresh) {
    _tile_zero(0);
    if (columns) _tile_zero(1);
    if (rows) _tile_zero(2);
    if (rows && columns) _tile_zero(3);
  } else {
    _tile_loadd(0, from, from_step);
    if (columns) _tile_loadd(1, from + LANES, from_step);
    if (rows) _tile_loadd(2, from_below, from_step);
    if (rows && columns) _tile_loadd(3, from_below + LANES, from_step);
  }
  const uint8_t *a = s->a, *b = s->b, *end = a + s->depth / BF16_GROUP * TILE_BYTES;
  for (; a < end; a += TILE_BYTES, b += TILE_BYTES) {
    _tile_loadd(4, a, 64);
    _tile_loadd(6, b, 64);
    _tile_dpbf16ps(0, 4, 6);
    if (columns) _tile_loadd(7, b + s->b_pair, 64);
    if (columns) _tile_dpbf16ps(1, 4, 7);
    if (rows) _tile_loadd(5, a + s->a_pair, 64);
    if (rows) _tile_dpbf16ps(2, 5, 6);
    if (rows && columns) _tile_dpbf16ps(3, 5, 7);
  }
  _tile_stored(0, s->c, step);
  if (columns) _tile_stored(1, s->c + LANES, step);
  if (rows) _tile_stored(2, below, step);
  if (rows && columns) _tile_stored(3, below + LANES, step);
}

/// Runs a step on `rows` rows and `width` columns of C.
static void bf16_strips(bf16_step s, size_t rows, size_t width) {
  enum { COLUMNS = BF16_SIDE * BF16_PANEL };
  float whole[2 * BF16_ROWS * COLUMNS];
  float *c = s.c;
  const size_t ldc = s.ldc;
  const bool part = width % BF16_PANEL != 0;
  if (part) {
    s.c = whole;
    s.ldc = COLUMNS;
    for (size_t r = 0; r < rows && !s.fresh; r++)
      memcpy(whole + r * COLUMNS, s.bias ? s.bias : c + r * ldc, width * sizeof(float));
    s.bias = NULL;
  }
  if (rows > BF16_ROWS && width > BF16_PANEL)
    multiply_tiles(true, true, &s);
  else if (rows > BF16_ROWS)
    multiply_tiles(true, false, &s);
  else if (width > BF16_PANEL)
    multiply_tiles(false, true, &s);
  else
    multiply_tiles(false, false, &s);
  for (size_t r = 0; r < rows && part; r++)
    memcpy(c + r * ldc, whole + r * COLUMNS, width * sizeof(float));
}

/// Configures the tiles for steps of `rows` rows.
static void begin_bf16_tiles(size_t rows) {
  const size_t upper = rows < BF16_ROWS ? rows : BF16_ROWS, lower = rows - upper;
  const size_t heights[8] = {upper, upper, lower, lower, upper, lower, LANES, LANES};
  tile_shapes shapes = {.palette = 1};
  for (size_t t = 0; t < 8; t++) {
    shapes.rows[t] = (uint8_t)heights[t];
    shapes.row_bytes[t] = heights[t] ? 64 : 0;
  }
  tiles_begin(&shapes);
}

/// Multiplies the rows of a step, [row, row + rows), with the panels [panel, panels_end).
static void bf16_line(
    const ck_bf16_matmul_args *work, size_t row, size_t rows, size_t panel, size_t panels_end) {
  const ck_matmul_args *args = work->args;
  const size_t terms = ck_bf16_terms(args->k);
  const size_t panel_bytes = work->panel_terms * BF16_PANEL * BF16_BYTES;
  for (size_t term = 0; term < terms; term += BF16_DEPTH) {
    bf16_step s = {
        .depth = terms - term < BF16_DEPTH ? terms - term : BF16_DEPTH, .ldc = args->ldc,
        .a_pair = BF16_ROWS * work->strip_terms * BF16_BYTES, .b_pair = panel_bytes,
        .fresh = term == 0 && !args->accumulate && !args->bias};
    s.a = (const uint8_t *)work->strips +
          (row * work->strip_terms + (work->strip_term + term) * BF16_ROWS) * BF16_BYTES;
    s.b = (const uint8_t *)work->panels + panel * panel_bytes +
          (work->panel_term + term) * BF16_PANEL * BF16_BYTES;
    s.c = args->c + row * s.ldc + panel * BF16_PANEL;
    for (size_t p = panel; p < panels_end; p += BF16_SIDE) {
      if (args->bias && term == 0) s.bias = args->bias + p * BF16_PANEL;
      bf16_strips(s, rows, bf16_width(work, p));
      s.b += BF16_SIDE * panel_bytes;
      s.c += BF16_SIDE * BF16_PANEL;
    }
  }
}

/// Multiplies the strips with the panels into C.
static void bf16_matmul_job(const ck_bf16_matmul_args *work) {
  const size_t first = work->strip * BF16_ROWS, last = work->strips_end * BF16_ROWS;
  const size_t end = last < work->args->m ? last : work->args->m;
  const size_t step = 2 * BF16_ROWS, even = first + (end - first) / step * step;
  const size_t panel_bytes = ck_bf16_terms(work->args->k) * BF16_PANEL * BF16_BYTES;
  const size_t near = (NEAR_BYTES / panel_bytes + 1) / BF16_SIDE * BF16_SIDE;
  const size_t panels = near > BF16_SIDE ? near : (size_t)BF16_SIDE;
  for (size_t panel = work->panel; panel < work->panels_end; panel += panels) {
    const size_t panels_end =
        panel + panels < work->panels_end ? panel + panels : work->panels_end;
    if (even > first) begin_bf16_tiles(step);
    for (size_t row = first; row < even; row += step)
      bf16_line(work, row, step, panel, panels_end);
    if (even < end) begin_bf16_tiles(end - even);
    if (even < end) bf16_line(work, even, end - even, panel, panels_end);
  }
  tiles_end();
}
