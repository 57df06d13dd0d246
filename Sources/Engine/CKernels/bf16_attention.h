// The matrix multiplications of attention in bf16. Keys and values are bf16 panels, packed for one
// call or kept in pages. Groups of terms begin at multiples of 32 among a segment's keys, wherever
// its window, its pages and its prefix end; keys of a group that are masked for a row have weight
// 0.
// Included by attention.h.

/// The matrices that are packed for one key head, in this order. "Across" means that positions are
/// columns, as scores need them; "along" that they are terms, as weighted sums need them. The
/// forward pass packs keys across and values along; the backward pass keys across, values across
/// and keys along.
typedef enum { BF16_KEYS = 0, BF16_VALUES = 1, BF16_KEYS_ALONG = 2 } bf16_side;

/// The panels of a segment: in its pages, or packed together as if they were one page.
typedef struct {
  void *const *pages;
  size_t rows;   // positions in a page
  size_t place;  // byte offset of the head's panels in each page
} bf16_panels_of;

INLINE bf16_panels_of bf16_side_of(
    const ck_attention *work, const ck_attention_piece *piece, size_t kv_head, bf16_side side) {
  if (piece->pages) {
    const size_t start = side == BF16_KEYS ? work->page_keys : work->page_values;
    return (bf16_panels_of){
        piece->pages, work->page_rows,
        start * sizeof(uint16_t) + kv_head * ck_bf16_side_bytes(work->page_rows, work->size)};
  }
  return (bf16_panels_of){
      &piece->panels, ck_bf16_terms(piece->prefix + piece->own),
      (kv_head * ck_bf16_matrices(piece) + side) * ck_bf16_piece_bytes(work, piece)};
}

/// Size of packed strips (rows, terms), in floats.
INLINE size_t bf16_strip_words(size_t rows, size_t terms) {
  const size_t padded = (rows + BF16_ROWS - 1) / BF16_ROWS * BF16_ROWS;
  return (padded * ck_bf16_terms(terms) * BF16_BYTES + 63) / 64 * 16;
}

/// Size of packed panels (terms, columns), in floats.
INLINE size_t bf16_panel_words(size_t terms, size_t columns) {
  const size_t padded = (columns + BF16_PANEL - 1) / BF16_PANEL * BF16_PANEL;
  return ck_bf16_terms(terms) / 2 * padded;
}

INLINE size_t bf16_strips_of(size_t rows) { return (rows + BF16_ROWS - 1) / BF16_ROWS; }
INLINE size_t bf16_panels_in(size_t columns) { return (columns + BF16_PANEL - 1) / BF16_PANEL; }

/// Packs a tile (rows, size) as strips.
INLINE float *bf16_tile_strips(float *strips, const float *tile, const score_shape *s) {
  const ck_matmul_args args = {.m = s->rows, .k = s->size, .a = tile, .lda = s->size};
  bf16_rows(&args, strips, 0, bf16_strips_of(s->rows));
  return strips;
}

/// scores (rows, block's columns) = strips (rows, size) · a side's panels
static void bf16_across(
    float *scores, const float *strips, bf16_panels_of side, const ck_attention *work,
    const score_shape *s, key_block block) {
  const size_t terms = ck_bf16_terms(s->size), begin = block.begin - block.lead;
  const size_t end = begin + block_columns(work, block);
  ck_matmul_args args = {.m = s->rows, .k = s->size, .ldc = SCORE_STRIDE};
  for (size_t key = begin, count; key < end; key += count) {
    const size_t row = key % side.rows;
    count = side.rows - row < end - key ? side.rows - row : end - key;
    args.n = count;
    args.c = scores + (key - begin);
    const ck_bf16_matmul_args half = {
        .args = &args, .strips = strips, .strips_end = bf16_strips_of(s->rows),
        .panels = (const uint8_t *)side.pages[key / side.rows] + side.place +
                  row * terms * sizeof(uint16_t),
        .panels_end = bf16_panels_in(count), .strip_terms = terms, .panel_terms = terms};
    bf16_matmul_job(&half);
  }
}

/// sums (rows, size) += weights (rows, block's columns) · a side's panels, or = when `fresh`.
static void bf16_along(
    ck_workspace *space, float *sums, const float *weights, bf16_panels_of side,
    const ck_attention *work, const score_shape *s, key_block block, bool fresh) {
  const size_t columns = block_columns(work, block), begin = block.begin - block.lead;
  float *strips = ck_buffer_reserve(&space->packed_a, bf16_strip_words(s->rows, columns));
  ck_matmul_args args = {
      .m = s->rows, .n = s->size, .k = columns, .a = weights, .lda = SCORE_STRIDE, .c = sums,
      .ldc = s->size, .accumulate = !fresh};
  bf16_rows(&args, strips, 0, bf16_strips_of(s->rows));
  for (size_t key = begin, count; key < begin + columns; key += count) {
    const size_t row = key % side.rows, left = begin + columns - key;
    count = side.rows - row < left ? side.rows - row : left;
    args.k = count;
    const ck_bf16_matmul_args half = {
        .args = &args, .strips = strips, .strips_end = bf16_strips_of(s->rows),
        .panels = (const uint8_t *)side.pages[key / side.rows] + side.place,
        .panels_end = bf16_panels_in(s->size), .strip_terms = columns,
        .strip_term = key - begin, .panel_terms = side.rows, .panel_term = row};
    bf16_matmul_job(&half);
    args.accumulate = true;
  }
}

/// Where a term of a panel's first column is, in elements.
INLINE size_t slot_offset(size_t term) {
  const size_t slot = ck_bf16_slot(term, BF16_CHAINED);
  return slot / 2 * 2 * BF16_PANEL + slot % 2;
}

/// Writes the key and the value of one row into a page's panels.
INLINE void into_bf16_row(
    uint16_t *keys, uint16_t *values, size_t rows, size_t row, const float *k, const float *v,
    size_t size) {
  const size_t terms = ck_bf16_terms(size);
  uint16_t *column = keys + row / BF16_PANEL * BF16_PANEL * terms + row % BF16_PANEL * 2;
  for (size_t d = 0; d < terms; d += LANES) {
    const size_t n = d >= size ? 0 : size - d < LANES ? size - d : LANES;
    const u16 key = (u16)round16_bf16(n ? load16(k + d, n) : all16(0)) >> 16;
    const u16 value = (u16)round16_bf16(n ? load16(v + d, n) : all16(0)) >> 16;
    uint16_t *line = values + d * rows + slot_offset(row);
    for (size_t i = 0; i < LANES; i++) {
      column[d * BF16_PANEL + slot_offset(i)] = (uint16_t)key[i];
      line[2 * i] = (uint16_t)value[i];
    }
  }
}

/// Sets the values after `row` in its group of positions to 0. They are multiplied with weights of
/// 0, which would not give 0 for a NaN or ∞ left in the page, for example by another sequence.
INLINE void clear_behind(uint16_t *values, size_t rows, size_t row, size_t terms) {
  const size_t next = row + 1, end = ck_bf16_terms(next);
  for (size_t panel = 0; panel < terms / BF16_PANEL; panel++) {
    uint16_t *lines = values + panel * rows * BF16_PANEL;
    const size_t whole = (next + 3) / 4 * 4;
    for (size_t term = next; term < whole; term++)
      for (size_t i = 0; i < BF16_PANEL; i++) lines[slot_offset(term) + 2 * i] = 0;
    memset(lines + whole * BF16_PANEL, 0, (end - whole) * BF16_PANEL * sizeof(uint16_t));
  }
}

/// Writes `count` keys and values, whose rows are `columns` apart, into one head's panels of a
/// page, from `row` on.
static void into_bf16_page(
    const ck_attention *work, void *page, size_t kv_head, size_t row, const float *k,
    const float *v, size_t columns, size_t count) {
  const size_t size = work->size, rows = work->page_rows, terms = ck_bf16_terms(size);
  const size_t head = ck_bf16_side_bytes(rows, size) / sizeof(uint16_t);
  uint16_t *keys = (uint16_t *)page + work->page_keys + kv_head * head;
  uint16_t *values = (uint16_t *)page + work->page_values + kv_head * head;
  for (size_t r = row; r < row + count; r++)
    into_bf16_row(keys, values, rows, r, k + (r - row) * columns, v + (r - row) * columns, size);
  clear_behind(values, rows, row + count - 1, terms);
}

/// Packs the keys or the values of one key head from a segment's prefix and its own rows;
/// `gathered` is scratch memory.
static void pack_bf16_side(
    uint8_t *to, float *gathered, const float *prefix, const float *own,
    const ck_attention *work, const ck_attention_piece *piece, size_t kv_head, bool across) {
  const size_t size = work->size, columns = work->kv_heads * size;
  const size_t positions = piece->prefix + piece->own;
  for (size_t p = 0; p < positions; p++) {
    const float *row = p < piece->prefix ? prefix + p * columns
                                         : own + (p - piece->prefix) * columns;
    memcpy(gathered + p * size, row + kv_head * size, size * sizeof(float));
  }
  ck_matmul_args args = {.b = gathered, .ldb = size, .n = size, .k = positions};
  size_t panels = bf16_panels_in(size);
  if (across) {
    args.transpose_b = true;
    args.n = positions;
    args.k = size;
    // Whole groups of positions, as the scores have them.
    panels = ck_bf16_terms(positions) / BF16_PANEL;
  }
  bf16_panels(&args, to, 0, panels);
}

/// Packs all matrices that a segment needs of one key head.
static void pack_bf16_sides(
    ck_workspace *space, const ck_attention *work, const ck_attention_piece *piece,
    size_t kv_head) {
  const size_t bytes = ck_bf16_piece_bytes(work, piece);
  const bool back = piece->d_out;
  float *gathered =
      ck_buffer_reserve(&space->tiles, (piece->prefix + piece->own) * work->size);
  uint8_t *to = (uint8_t *)piece->panels + kv_head * ck_bf16_matrices(piece) * bytes;
  pack_bf16_side(to, gathered, piece->prefix_k, piece->own_k, work, piece, kv_head, true);
  if (back)
    pack_bf16_side(
        to + BF16_KEYS_ALONG * bytes, gathered, piece->prefix_k, piece->own_k, work, piece,
        kv_head, false);
  pack_bf16_side(
      to + BF16_VALUES * bytes, gathered, piece->prefix_v, piece->own_v, work, piece, kv_head,
      back);
}

/// A tile's queries and output gradients, packed for the backward pass.
typedef struct {
  float *q_strips, *d_out_strips;
  uint32_t *q_panels, *d_out_panels;  // (rows, size), rows as terms
} bf16_back;

INLINE size_t bf16_back_words(const score_shape *s) {
  return 16 + 2 * (bf16_strip_words(s->rows, s->size) + bf16_panel_words(s->rows, s->size));
}

static bf16_back bf16_back_of(
    float *memory, const float *q, const float *d_out, const score_shape *s) {
  const size_t strips = bf16_strip_words(s->rows, s->size);
  bf16_back packed;
  packed.q_strips = (float *)(((uintptr_t)memory + 63) / 64 * 64);
  packed.d_out_strips = packed.q_strips + strips;
  packed.q_panels = (uint32_t *)packed.d_out_strips + strips;
  packed.d_out_panels = packed.q_panels + bf16_panel_words(s->rows, s->size);
  bf16_tile_strips(packed.q_strips, q, s);
  bf16_tile_strips(packed.d_out_strips, d_out, s);
  ck_matmul_args args = {.k = s->rows, .n = s->size, .b = q, .ldb = s->size};
  bf16_panels(&args, packed.q_panels, 0, bf16_panels_in(s->size));
  args.b = d_out;
  bf16_panels(&args, packed.d_out_panels, 0, bf16_panels_in(s->size));
  return packed;
}

/// A block's scores, and the gradients of its weights.
INLINE void bf16_block_scores(
    float *scores, float *slopes, const bf16_back *packed, const ck_attention *work,
    const ck_attention_piece *piece, const score_shape *s, key_block block, size_t kv_head) {
  bf16_across(
      scores, packed->q_strips, bf16_side_of(work, piece, kv_head, BF16_KEYS), work, s, block);
  bf16_across(
      slopes, packed->d_out_strips, bf16_side_of(work, piece, kv_head, BF16_VALUES), work, s,
      block);
}

/// keys (keys, size) += scoresᵀ · a tile's panels
static void bf16_into_keys(
    ck_workspace *space, float *prefix, float *own, const float *scores, const uint32_t *panels,
    const ck_attention_piece *piece, const score_shape *s, key_block block, size_t kv_head) {
  const size_t terms = ck_bf16_terms(s->rows);
  ck_matmul_args args = {
      .n = s->size, .k = s->rows, .lda = SCORE_STRIDE, .ldc = s->kv_columns, .transpose_a = true,
      .accumulate = true};
  for (int i = 0; i < 2; i++) {
    const key_run run = run_of(piece, block, i);
    if (run.count == 0) continue;
    float *strips = ck_buffer_reserve(&space->packed_a, bf16_strip_words(run.count, terms));
    args.m = run.count;
    args.a = scores + block.lead + run.column;
    args.c = (i ? own : prefix) + run.from * s->kv_columns + kv_head * s->size;
    bf16_rows(&args, strips, 0, bf16_strips_of(run.count));
    const ck_bf16_matmul_args half = {
        .args = &args, .strips = strips, .strips_end = bf16_strips_of(run.count),
        .panels = panels, .panels_end = bf16_panels_in(s->size), .strip_terms = terms,
        .panel_terms = terms};
    bf16_matmul_job(&half);
  }
}

/// Adds a block's part of the gradients of values, keys and queries.
INLINE void bf16_block_back(
    ck_workspace *space, const float *scores, const float *slopes, const bf16_back *packed,
    float *dq, const ck_attention *work, const ck_attention_piece *piece, const score_shape *s,
    key_block block, size_t kv_head, bool fresh) {
  bf16_into_keys(
      space, piece->prefix_dv, piece->own_dv, scores, packed->d_out_panels, piece, s, block,
      kv_head);
  bf16_into_keys(
      space, piece->prefix_dk, piece->own_dk, slopes, packed->q_panels, piece, s, block, kv_head);
  bf16_along(
      space, dq, slopes, bf16_side_of(work, piece, kv_head, BF16_KEYS_ALONG), work, s, block,
      fresh);
}
