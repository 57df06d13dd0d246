// Bidirectional attention with both matrix multiplications in 8-bit integers, for vision encoders
// in W8A8. Every instruction set gives bit-identical results. Included once per instruction set.
//
// Queries and keys are rotated and quantized like the rows of a W8A8 matmul. Values have one scale
// for each channel. The softmax weights of each block of 64 keys are integers up to 127, relative
// to the largest in their block (compare Zhang et al. 2024, SageAttention).
//
// The scores are computed transposed, with a query in each lane. So a maximum over keys needs no
// operation across lanes, and four rows of weights combine into the quads of a panel.

enum {
  /// Keys in a block.
  KEYS_TOGETHER = CK_W8A8_BLOCK,
  /// Keys, or channels of the values, in a register tile.
  LANE_ROWS = W8A8_ROWS >= 8 ? 8 : 4,
};

/// The quantized keys and values of one head.
typedef struct {
  /// (keys / LANE_ROWS, blocks of terms, LANE_ROWS, quads of terms)
  int32_t *keys;
  /// (blocks of keys, channels / 16, quads of keys, 16)
  int32_t *values;
  /// For each key.
  w8a8_row *headers;
  /// For each channel.
  float *value_scales;
} int8_head;

INLINE int8_head int8_head_of(
    const ck_attention *work, const ck_attention_piece *piece, size_t head) {
  const size_t keys = ck_w8a8_terms(piece->own), terms = ck_w8a8_terms(work->size);
  int8_head h;
  h.keys = (int32_t *)((uint8_t *)piece->panels + head * ck_int8_head_bytes(work, piece));
  h.values = h.keys + keys * terms / 4;
  h.headers = (w8a8_row *)(h.values + keys * terms / 4);
  h.value_scales = (float *)(h.headers + keys);
  return h;
}

/// Quantizes `n` ≤ 16 channels of all values, whose rows are `step` apart.
///
/// - to: their quads in the first block of keys; those in the next are `block_step` words on.
/// - Returns: their scales.
INLINE v16 quantize_values(
    int32_t *to, size_t block_step, const float *from, size_t step, size_t keys, size_t n) {
  i16 top = 0;
  for (size_t key = 0; key < keys; key++)
    top = __builtin_elementwise_max(top, magnitude_bits(load16(from + key * step, n)));
  const v16 most = (v16)top;
  const i16 usable = (most >= 0x1p-100f) & (most <= 0x1p120f);
  const v16 inverse = 127 / most;
  for (size_t first = 0; first < ck_w8a8_terms(keys); first += 4) {
    u16 quads = 0;
    for (size_t i = 0; i < 4 && first + i < keys; i++)
      quads |= ((u16)(load16(from + (first + i) * step, n) * inverse + 0x1.8p23f) & 255)
               << (uint32_t)(8 * i);
    *(u16 *)(to + first / KEYS_TOGETHER * block_step + first % KEYS_TOGETHER / 4 * LANES) =
        quads & (u16)usable;
  }
  return usable ? most / 127 : most < 1.0f ? all16(0) : all16(NAN);
}

/// Quantizes the keys and values of one head.
static void pack_int8_head(
    ck_workspace *space, const ck_attention *work, const ck_attention_piece *piece, size_t head) {
  const int8_head h = int8_head_of(work, piece, head);
  const size_t size = work->size, terms = ck_w8a8_terms(size), columns = work->heads * size;
  float *scratch = ck_buffer_reserve(&space->packed_a, terms);
  bool finite = true;
  for (size_t key = 0; key < piece->own; key++) {
    const float *from = piece->own_k + key * columns + head * size;
    // Rows are on different pages, where the hardware prefetcher stops.
    for (size_t i = 0; i < size; i += LANES) {
      __builtin_prefetch(from + 8 * columns + i);
      __builtin_prefetch(piece->own_v + key * columns + head * size + i, 0, 2);
    }
    int8_t *to =
        (int8_t *)h.keys + key / LANE_ROWS * LANE_ROWS * terms + key % LANE_ROWS * W8A8_BLOCK;
    h.headers[key] = quantize_row(to, LANE_ROWS * W8A8_BLOCK, scratch, from, size);
    finite &= h.headers[key].scale == h.headers[key].scale;
  }
  EACH_PIECE(size) {
    const v16 scales = quantize_values(
        h.values + i * W8A8_QUADS, terms * W8A8_QUADS, piece->own_v + head * size + i, columns,
        piece->own, n);
    // A key that is not finite would get the weight 0, and nobody would notice.
    store16(h.value_scales + i, LANES, finite ? scales : all16(NAN));
  }
}

INLINE vf max_floats(vf a, vf b) { return a > b ? a : b; }

/// A block's scores for a panel of queries, without the queries' scales, and their maximum.
INLINE void block_scores(
    vf scores[KEYS_TOGETHER][2], vf top[2], const int8_head *h, size_t first, size_t count,
    size_t terms, const vi *queries) {
  top[0] = top[1] = -INFINITY;
  for (size_t row = 0; row < count; row += LANE_ROWS) {
    const w8a8_row *headers = h->headers + first + row;
    const int32_t *keys = h->keys + (first + row) * terms / 4;
    vi sum[W8A8_ROWS][2];
#pragma clang loop unroll(full)
    for (int r = 0; r < LANE_ROWS; r++) sum[r][0] = sum[r][1] = (vi)(headers[r].start);
    for (size_t quad = 0; quad < terms / 4; quad += W8A8_QUADS)
      w8a8_block(LANE_ROWS, sum, keys + quad * LANE_ROWS, W8A8_QUADS, 1, queries + 2 * quad, 8);
#pragma clang loop unroll(full)
    for (int r = 0; r < LANE_ROWS; r++)
#pragma clang loop unroll(full)
      for (int v = 0; v < 2; v++) scores[row + r][v] = AS_FLOATS(sum[r][v]) * headers[r].scale;
  }
  for (size_t row = count; row < KEYS_TOGETHER; row++) scores[row][0] = scores[row][1] = -INFINITY;
  for (size_t row = 0; row < KEYS_TOGETHER; row += 2)
    for (int v = 0; v < 2; v++)
      top[v] = max_floats(max_floats(scores[row][v], scores[row + 1][v]), top[v]);
}

/// 2^x for x from −126 to 126, within 1.1e-4, by a minimax polynomial of degree 3.
INLINE vf rough_exp2(vf x) {
  const vf shifted = x + 0x1.8p23f, r = x - (shifted - 0x1.8p23f);
  vf p = __builtin_elementwise_fma((vf)(0.0550089f), r, (vf)(0.242211f));
  p = __builtin_elementwise_fma(p, r, (vf)(0.693283f));
  p = __builtin_elementwise_fma(p, r, (vf)(1));
  return (vf)((vu)p + ((vu)shifted << 23));
}

/// Turns a block's scores into a panel of weights, round(127 · 2^(scale · (score − top))).
INLINE void block_weights(
    vi weights[W8A8_QUADS][2], vi total[2], vf scores[KEYS_TOGETHER][2], const vf top[2],
    const vf scale[2]) {
  const vf log2_127 = 6.9886847f;
  total[0] = total[1] = 0;
  for (int quad = 0; quad < W8A8_QUADS; quad++)
#pragma clang loop unroll(full)
    for (int v = 0; v < 2; v++) {
      vu codes[4];
#pragma clang loop unroll(full)
      for (int i = 0; i < 4; i++) {
        const vf x =
            __builtin_elementwise_fma(scores[4 * quad + i][v] - top[v], scale[v], log2_127);
        // Adding 2²³ leaves the rounded integer in the low bits, and 0 in the next two bytes.
        codes[i] = (vu)(rough_exp2(max_floats(x, (vf)(-2))) + 0x1p23f);
      }
      weights[quad][v] = (vi)((codes[0] & 255) | codes[1] << 8 | codes[2] << 16 | codes[3] << 24);
      const vi ones = 0x01010101;
      total[v] = partial_end(
          total[v], dot4(partial_begin(total[v]), int8_ready(weights[quad][v], 7), ones, 7));
    }
}

/// sums (channels, 2) = keep · sums + factor · (a block's values times its weights)
INLINE void block_values(
    vf (*sums)[2], const int32_t *values, size_t size, const vi *weights, const vf keep[2],
    const vf factor[2]) {
  for (size_t channel = 0; channel < size; channel += LANE_ROWS) {
    vi sum[W8A8_ROWS][2] = {0};
    const int32_t *quads = values + channel / LANES * LANES * W8A8_QUADS + channel % LANES;
    w8a8_block(LANE_ROWS, sum, quads, 1, LANES, weights, 7);
#pragma clang loop unroll(full)
    for (int r = 0; r < LANE_ROWS; r++)
#pragma clang loop unroll(full)
      for (int v = 0; v < 2; v++)
        sums[channel + r][v] = __builtin_elementwise_fma(
            AS_FLOATS(sum[r][v]), factor[v], sums[channel + r][v] * keep[v]);
  }
}

/// Attention of up to PANEL queries, from `first` on, in one head.
static void int8_attention(
    ck_workspace *space, const ck_attention *work, const ck_attention_piece *piece, size_t head,
    size_t first) {
  const int8_head h = int8_head_of(work, piece, head);
  const size_t size = work->size, terms = ck_w8a8_terms(size), columns = work->heads * size;
  const size_t count = piece->queries - first < PANEL ? piece->queries - first : PANEL;
  const size_t words = PANEL * (terms + 2 + terms / 4), place = first * columns + head * size;
  float *memory = ck_buffer_reserve(&space->tiles, words + terms);
  memset(memory, 0, words * sizeof(float));
  vf(*sums)[2] = (vf(*)[2])memory;
  vi *panel = (vi *)(sums + terms);
  for (size_t query = 0; query < count; query++) {
    const float *from = piece->q + place + query * columns;
    for (size_t i = 0; i < size; i += LANES) {
      __builtin_prefetch(from + PANEL * columns + i, 0, 2);
      __builtin_prefetch(piece->out + place + query * columns + i, 1, 2);
    }
    quantize_column(panel, size, query, memory + words, from, false, panel_excess());
  }
  const float log2_e = 1.442695f;
  vf scale[2], largest[2], total[2] = {0};
  for (int v = 0; v < 2; v++) scale[v] = (vf)panel[v] * (work->scale * log2_e);
  for (size_t key = 0; key < piece->own; key += KEYS_TOGETHER) {
    vf scores[KEYS_TOGETHER][2], top[2], keep[2], factor[2];
    vi weights[W8A8_QUADS][2], weight[2];
    const size_t left = piece->own - key;
    block_scores(
        scores, top, &h, key, left < KEYS_TOGETHER ? left : KEYS_TOGETHER, terms, panel + 4);
    block_weights(weights, weight, scores, top, scale);
    for (int v = 0; v < 2; v++) {
      const vf before = key ? largest[v] : top[v], lowest = -60;
      largest[v] = max_floats(top[v], before);
      keep[v] = rough_exp2(max_floats((before - largest[v]) * scale[v], lowest));
      factor[v] = rough_exp2(max_floats((top[v] - largest[v]) * scale[v], lowest));
      total[v] = __builtin_elementwise_fma(AS_FLOATS(weight[v]), factor[v], total[v] * keep[v]);
    }
    block_values(sums, h.values + key * terms / 4, size, weights[0], keep, factor);
  }
  // A query that is not finite has only weights of 0, and so gets NaN.
  for (int v = 0; v < 2; v++) {
    const vf inverse = 1 / total[v];
    for (size_t channel = 0; channel < size; channel++)
      sums[channel][v] *= inverse * h.value_scales[channel];
  }
  transpose(piece->out + place, columns, memory, PANEL, size, count);
}
