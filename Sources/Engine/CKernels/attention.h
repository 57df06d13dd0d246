// Attention for a few query rows at a time, over blocks of keys, with a running softmax. Query
// heads that share a key head are rows of one matmul. Included once per instruction set.
//
// A row's result is bit-identical whether it is packed, cached or alone. Its keys are those of the
// prefix followed by the segment's own, and blocks begin at multiples of KEY_BLOCK among them. A
// tile's keys begin with the window of its first row; for the other rows, keys before their window
// have weight 0. Leading zeros do not change a sum, so it does not matter which rows share a tile.

enum {
  /// Keys in a block, so that the scores of a tile stay in the L2 cache.
  KEY_BLOCK = 512,
  /// Distance between rows of scores: no power of two, so that rows fall into different cache sets.
  SCORE_STRIDE = KEY_BLOCK + 16,
};

/// The sizes of a tile, which sees the keys first ..< end.
typedef struct {
  size_t group, rows, first, end, size, columns, kv_columns;
} score_shape;

/// Keys begin ..< end of a tile. Their scores begin `lead` columns earlier, to align them to whole
/// registers with pages, and to whole groups with bf16.
typedef struct {
  size_t begin, end, lead;
} key_block;

/// One past the last key that query `t` sees.
INLINE size_t seen_end(const ck_attention *work, const ck_attention_piece *piece, size_t t) {
  if (!work->causal) return piece->prefix + piece->own;
  return piece->prefix + piece->first + t + 1 + (piece->lookahead ? piece->lookahead[t] : 0);
}

/// The first key that query `t` sees.
INLINE size_t seen_begin(const ck_attention *work, const ck_attention_piece *piece, size_t t) {
  const size_t end = piece->prefix + piece->first + t + 1;
  return work->window && end > work->window ? end - work->window : 0;
}

INLINE score_shape score_shape_of(
    const ck_attention *work, const ck_attention_piece *piece, size_t begin, size_t end) {
  score_shape s;
  s.group = work->heads / work->kv_heads;
  s.rows = (end - begin) * s.group;
  s.first = seen_begin(work, piece, begin);
  s.end = seen_end(work, piece, end - 1);
  s.size = work->size;
  s.columns = work->heads * work->size;
  s.kv_columns = work->kv_heads * work->size;
  return s;
}

/// The rest of a block, from key `begin` on.
INLINE key_block block_from(
    const score_shape *s, const ck_attention *work, const ck_attention_piece *piece,
    size_t begin) {
  const size_t end = (begin / KEY_BLOCK + 1) * KEY_BLOCK;
  const size_t unit = work->bf16 ? BF16_GROUP : piece->pages ? LANES : 1;
  return (key_block){begin, end < s->end ? end : s->end, begin % unit};
}

/// Columns of a block's scores. With bf16 they are whole groups; those past the last key may hold
/// anything.
INLINE size_t block_columns(const ck_attention *work, key_block block) {
  const size_t columns = block.end - block.begin + block.lead;
  return work->bf16 ? ck_bf16_terms(columns) : columns;
}

/// The keys of a block that belong to the prefix (own: 0) or are the segment's own (1): the first
/// one's index in that part, their number, and their first column in the block.
typedef struct {
  size_t from, count, column;
} key_run;

INLINE key_run run_of(const ck_attention_piece *piece, key_block block, int own) {
  const size_t border = piece->prefix;
  if (own) {
    const size_t begin = block.begin > border ? block.begin : border;
    const size_t count = block.end > begin ? block.end - begin : 0;
    return (key_run){begin - border, count, begin - block.begin};
  }
  const size_t end = block.end < border ? block.end : border;
  return (key_run){block.begin, end > block.begin ? end - block.begin : 0, 0};
}

#include "bf16_attention.h"

/// Copies the query heads of one key head from packed rows into a tile (rows, size).
INLINE void gather_heads(
    float *tile, const float *packed, const score_shape *s, size_t kv_head, size_t begin) {
  for (size_t r = 0; r < s->rows; r++)
    memcpy(
        tile + r * s->size,
        packed + (begin + r / s->group) * s->columns +
            (kv_head * s->group + r % s->group) * s->size,
        s->size * sizeof(float));
}

/// scores (rows, keys) = tile (rows, size) · keysᵀ
static void against_keys(
    ck_workspace *space, float *scores, const float *tile, const float *prefix,
    const float *own, const ck_attention_piece *piece, const score_shape *s, key_block block,
    size_t kv_head) {
  ck_matmul_args args = {
      .m = s->rows, .k = s->size, .a = tile, .lda = s->size, .ldc = SCORE_STRIDE,
      .ldb = s->kv_columns, .transpose_b = true};
  for (int i = 0; i < 2; i++) {
    const key_run run = run_of(piece, block, i);
    if (run.count == 0) continue;
    args.n = run.count;
    args.b = (i ? own : prefix) + run.from * s->kv_columns + kv_head * s->size;
    args.c = scores + run.column;
    matmul(space, &args);
  }
}

/// The same with keys in pages, including the block's lead.
static void against_pages(
    ck_workspace *space, float *scores, const float *tile, const ck_attention *work,
    const ck_attention_piece *piece, const score_shape *s, key_block block, size_t kv_head) {
  const size_t rows = work->page_rows, begin = block.begin - block.lead;
  ck_matmul_args args = {
      .m = s->rows, .k = s->size, .a = tile, .lda = s->size, .ldc = SCORE_STRIDE, .ldb = rows};
  const size_t place = work->page_keys + kv_head * s->size * rows;
  for (size_t key = begin, count; key < block.end; key += count) {
    const size_t row = key % rows, left = (block.end - key + 15) / 16 * 16;
    count = rows - row < left ? rows - row : left;
    args.n = count;
    args.b = (const float *)piece->pages[key / rows] + place + row;
    args.c = scores + (key - begin);
    matmul(space, &args);
  }
}

/// tile (rows, size) += scores (rows, keys) · values, or = when `fresh`.
static void over_keys(
    ck_workspace *space, float *tile, const float *scores, const float *prefix,
    const float *own, const ck_attention_piece *piece, const score_shape *s, key_block block,
    size_t kv_head, bool fresh) {
  ck_matmul_args args = {
      .m = s->rows, .n = s->size, .lda = SCORE_STRIDE, .c = tile, .ldc = s->size,
      .ldb = s->kv_columns, .accumulate = !fresh};
  for (int i = 0; i < 2; i++) {
    const key_run run = run_of(piece, block, i);
    if (run.count == 0) continue;
    args.k = run.count;
    args.a = scores + run.column;
    args.b = (i ? own : prefix) + run.from * s->kv_columns + kv_head * s->size;
    matmul(space, &args);
    args.accumulate = true;
  }
}

/// The same with values in pages.
static void over_pages(
    ck_workspace *space, float *tile, const float *scores, const ck_attention *work,
    const ck_attention_piece *piece, const score_shape *s, key_block block, size_t kv_head,
    bool fresh) {
  const size_t rows = work->page_rows;
  ck_matmul_args args = {
      .m = s->rows, .n = s->size, .lda = SCORE_STRIDE, .c = tile, .ldc = s->size, .ldb = s->size,
      .accumulate = !fresh};
  const size_t place = work->page_values + kv_head * s->size * rows;
  for (size_t key = block.begin, count; key < block.end; key += count) {
    const size_t row = key % rows, left = block.end - key;
    count = rows - row < left ? rows - row : left;
    args.k = count;
    args.a = scores + block.lead + (key - block.begin);
    args.b = (const float *)piece->pages[key / rows] + place + row * s->size;
    matmul(space, &args);
    args.accumulate = true;
  }
}

/// Writes `count` keys and values, (count, size) with rows `columns` apart, into a page: keys as
/// columns of (size, rows), values row by row.
static void into_page(
    float *keys, float *values, size_t rows, const float *k, const float *v, size_t columns,
    size_t count, size_t size) {
  transpose(keys, rows, k, columns, count, size);
  for (size_t r = 0; r < count; r++)
    memcpy(values + r * size, v + r * columns, size * sizeof(float));
}

/// Writes the new keys and values of one key head into their pages.
static void into_pages(
    const ck_attention *work, const ck_attention_piece *piece, size_t kv_head) {
  const size_t size = work->size, columns = work->kv_heads * size, rows = work->page_rows;
  for (size_t t = 0, count; t < piece->queries; t += count) {
    const size_t row = (piece->first + t) % rows, left = piece->queries - t;
    count = rows - row < left ? rows - row : left;
    void *page = piece->pages[(piece->first + t) / rows];
    const float *k = piece->own_k + t * columns + kv_head * size;
    const float *v = piece->own_v + t * columns + kv_head * size;
    if (work->bf16) {
      into_bf16_page(work, page, kv_head, row, k, v, columns, count);
      continue;
    }
    float *keys = (float *)page + work->page_keys + kv_head * size * rows + row;
    float *values = (float *)page + work->page_values + (kv_head * rows + row) * size;
    into_page(keys, values, rows, k, v, columns, count, size);
  }
}

/// keys (keys, size) += scoresᵀ · tile
static void into_keys(
    ck_workspace *space, float *prefix, float *own, const float *scores, const float *tile,
    const ck_attention_piece *piece, const score_shape *s, key_block block, size_t kv_head) {
  ck_matmul_args args = {
      .n = s->size, .k = s->rows, .lda = SCORE_STRIDE, .b = tile, .ldb = s->size,
      .ldc = s->kv_columns, .transpose_a = true, .accumulate = true};
  for (int i = 0; i < 2; i++) {
    const key_run run = run_of(piece, block, i);
    if (run.count == 0) continue;
    args.m = run.count;
    args.a = scores + run.column;
    args.c = (i ? own : prefix) + run.from * s->kv_columns + kv_head * s->size;
    matmul(space, &args);
  }
}

/// The columns of a block's scores that a row sees, `begin` ..< `end`; none when they are equal.
typedef struct {
  size_t begin, end;
} seen_columns;

INLINE seen_columns columns_seen(
    const ck_attention *work, const ck_attention_piece *piece, key_block block, size_t t) {
  const size_t first = seen_begin(work, piece, t), last = seen_end(work, piece, t);
  const size_t begin = first > block.begin ? first : block.begin;
  const size_t end = last < block.end ? last : block.end;
  const size_t before = block.begin - block.lead;
  if (end <= begin) return (seen_columns){0, 0};
  return (seen_columns){begin - before, end - before};
}

/// Sets the scores of keys that a row does not see to 0.
INLINE void clear_unseen(float *row, size_t columns, seen_columns seen) {
  memset(row, 0, seen.begin * sizeof(float));
  memset(row + seen.end, 0, (columns - seen.end) * sizeof(float));
}

/// The running softmax of a row: the largest score so far, and the sum of e^(score − top).
typedef struct {
  double sum;
  float top;
} softmax_state;

/// Turns a row's scores into weights e^(score − top). If `top` rises, everything summed before is
/// rescaled, including `sums` (size).
INLINE void update_softmax(
    softmax_state *now, float *row, seen_columns seen, float scale, float *sums, size_t size) {
  if (seen.end == seen.begin) return;
  const size_t count = seen.end - seen.begin;
  float *scores = row + seen.begin;
  const float top = row_max(scores, count) * scale;
  const float before = now->top;
  if (!(top <= before)) now->top = top;
  if (before > -INFINITY && now->top != before) {
    const float factor = exp16(all16(before - now->top))[0];
    now->sum *= factor;
    row_scale(sums, sums, size, factor);
  }
  now->sum += row_exp(scores, scores, count, scale, now->top);
}

/// A block's scores; `q` holds a tile's queries, with bf16 packed as strips.
static void block_scores_of(
    ck_workspace *space, float *scores, const float *q, const ck_attention *work,
    const ck_attention_piece *piece, const score_shape *s, key_block block, size_t kv_head) {
  if (work->bf16)
    bf16_across(scores, q, bf16_side_of(work, piece, kv_head, BF16_KEYS), work, s, block);
  else if (piece->pages)
    against_pages(space, scores, q, work, piece, s, block, kv_head);
  else
    against_keys(space, scores, q, piece->prefix_k, piece->own_k, piece, s, block, kv_head);
}

/// sums (rows, size) += a block's weights · values, or = when `fresh`.
static void block_sums(
    ck_workspace *space, float *sums, const float *weights, const ck_attention *work,
    const ck_attention_piece *piece, const score_shape *s, key_block block, size_t kv_head,
    bool fresh) {
  if (work->bf16)
    bf16_along(
        space, sums, weights, bf16_side_of(work, piece, kv_head, BF16_VALUES), work, s, block,
        fresh);
  else if (piece->pages)
    over_pages(space, sums, weights, work, piece, s, block, kv_head, fresh);
  else
    over_keys(
        space, sums, weights, piece->prefix_v, piece->own_v, piece, s, block, kv_head, fresh);
}

static void attention(
    ck_workspace *space, const ck_attention *work, const ck_attention_piece *piece,
    size_t kv_head, size_t begin, size_t end) {
  const score_shape s = score_shape_of(work, piece, begin, end);
  float *scores = ck_buffer_reserve(&space->scores, s.rows * SCORE_STRIDE);
  const size_t state = (s.rows * sizeof(softmax_state) + 63) / 64 * 16;
  const size_t strips = work->bf16 ? bf16_strip_words(s.rows, s.size) : 0;
  float *part = ck_buffer_reserve(&space->tiles, state + strips + 2 * s.rows * s.size);
  softmax_state *rows = (softmax_state *)part;
  float *q = part + state + strips, *sums = q + s.rows * s.size;
  gather_heads(q, piece->q, &s, kv_head, begin);
  if (work->bf16) q = bf16_tile_strips(part + state, q, &s);
  for (size_t r = 0; r < s.rows; r++) rows[r] = (softmax_state){0, -INFINITY};
  for (size_t key = s.first; key < s.end;) {
    const key_block block = block_from(&s, work, piece, key);
    const size_t columns = block_columns(work, block);
    block_scores_of(space, scores, q, work, piece, &s, block, kv_head);
    for (size_t r = 0; r < s.rows; r++) {
      const seen_columns seen = columns_seen(work, piece, block, begin + r / s.group);
      float *row = scores + r * SCORE_STRIDE;
      update_softmax(&rows[r], row, seen, work->scale, sums + r * s.size, s.size);
      clear_unseen(row, columns, seen);
    }
    block_sums(space, sums, scores, work, piece, &s, block, kv_head, key == s.first);
    key = block.end;
  }
  for (size_t r = 0; r < s.rows; r++) {
    const size_t t = begin + r / s.group, head = kv_head * s.group + r % s.group;
    row_scale(
        piece->out + t * s.columns + head * s.size, sums + r * s.size, s.size,
        (float)(1 / rows[r].sum));
    if (piece->log_sum_exp)
      piece->log_sum_exp[t * work->heads + head] = (float)(rows[r].top + ck_log(rows[r].sum));
  }
}

/// Turns a block's scores into weights, and `d_weights` into gradients of the scores, in place.
static void score_slopes(
    const ck_attention *work, const ck_attention_piece *piece, const score_shape *s,
    key_block block, size_t kv_head, size_t begin, float *scores, float *d_weights) {
  const size_t columns = block_columns(work, block);
  for (size_t r = 0; r < s->rows; r++) {
    const size_t t = begin + r / s->group, head = kv_head * s->group + r % s->group;
    const seen_columns seen = columns_seen(work, piece, block, t);
    const size_t place = t * s->columns + head * s->size;
    const float mean = row_dot(piece->d_out + place, piece->out + place, s->size);
    const float top = piece->log_sum_exp[t * work->heads + head];
    float *row = scores + r * SCORE_STRIDE, *slopes = d_weights + r * SCORE_STRIDE;
    const size_t count = seen.end - seen.begin;
    EACH_PIECE(count) {
      float *score = row + seen.begin + i, *slope = slopes + seen.begin + i;
      v16 weight = exp16(fma16(load16(score, n), all16(work->scale), all16(-top)));
      store16(score, n, weight);
      store16(slope, n, weight * (load16(slope, n) - mean) * work->scale);
    }
    clear_unseen(row, columns, seen);
    clear_unseen(slopes, columns, seen);
  }
}

static void attention_back(
    ck_workspace *space, const ck_attention *work, const ck_attention_piece *piece,
    size_t kv_head, size_t begin, size_t end) {
  const score_shape s = score_shape_of(work, piece, begin, end);
  float *scores = ck_buffer_reserve(&space->scores, 2 * s.rows * SCORE_STRIDE);
  float *slopes = scores + s.rows * SCORE_STRIDE;
  const size_t half = work->bf16 ? bf16_back_words(&s) : 0;
  float *q = ck_buffer_reserve(&space->tiles, 3 * s.rows * s.size + half);
  float *d_out = q + s.rows * s.size, *dq = d_out + s.rows * s.size;
  gather_heads(q, piece->q, &s, kv_head, begin);
  gather_heads(d_out, piece->d_out, &s, kv_head, begin);
  bf16_back packed = {0};
  if (work->bf16) packed = bf16_back_of(dq + s.rows * s.size, q, d_out, &s);
  for (size_t key = s.first; key < s.end;) {
    const key_block block = block_from(&s, work, piece, key);
    const bool fresh = key == s.first;
    key = block.end;
    if (work->bf16) {
      bf16_block_scores(scores, slopes, &packed, work, piece, &s, block, kv_head);
      score_slopes(work, piece, &s, block, kv_head, begin, scores, slopes);
      bf16_block_back(
          space, scores, slopes, &packed, dq, work, piece, &s, block, kv_head, fresh);
      continue;
    }
    against_keys(space, scores, q, piece->prefix_k, piece->own_k, piece, &s, block, kv_head);
    against_keys(space, slopes, d_out, piece->prefix_v, piece->own_v, piece, &s, block, kv_head);
    score_slopes(work, piece, &s, block, kv_head, begin, scores, slopes);
    into_keys(
        space, piece->prefix_dv, piece->own_dv, scores, d_out, piece, &s, block, kv_head);
    into_keys(space, piece->prefix_dk, piece->own_dk, slopes, q, piece, &s, block, kv_head);
    over_keys(
        space, dq, slopes, piece->prefix_k, piece->own_k, piece, &s, block, kv_head, fresh);
  }
  for (size_t r = 0; r < s.rows; r++) {
    const size_t t = begin + r / s.group, head = kv_head * s.group + r % s.group;
    memcpy(
        piece->dq + t * s.columns + head * s.size, dq + r * s.size, s.size * sizeof(float));
  }
}
