// W8A8 matrix multiplication: 8-bit weights with one scale for each output channel, and 8-bit
// activations with one for each token. The tests have a reference implementation. The whole sum
// is an exact integer, so every instruction set gives bit-identical results. Included once per
// instruction set.
//
// A single scale cannot serve a row with outliers. Both sides are therefore first multiplied with
// the same block-diagonal Hadamard matrix, which spreads an outlier over its block and leaves the
// product unchanged (Ashkboos et al. 2024, QuaRot).
//
// *Narrow* weights have a coarser scale, about 0.8 bits, so that four products with unsigned
// activations always fit 16 bits. AVX2 then needs five instructions where it otherwise needs eight.
//
// AVX-512 without VNNI has no instruction that moves a sign, so there the weights are stored
// unsigned. A pair of products then fits 16 bits unless its activations add up to more than 128 in
// magnitude. Of such a pair, which is rare, one is *spilled*: set to 0, and multiplied on its own.
//
// W16A16 has the same strips, panels and tiles. A 32-bit word then holds two terms, and not four.

enum {
  W8A8_BLOCK = CK_W8A8_BLOCK,
  /// Rows of a strip: with two registers of sums each, they fill the register file.
#if defined(DOT_SDOT)
  W8A8_ROWS = 8,
#else
  W8A8_ROWS = WIDTH == 16 ? 12 : 4,
#endif
  /// 32-bit words of a block, each a quad of terms.
  W8A8_QUADS = W8A8_BLOCK / 4,
#if defined(DOT_AVX512)
  W8A8_SPILLS = true,
#else
  W8A8_SPILLS = false,
#endif
};

/// The butterflies between lanes `distance` apart: the lower gets a + b, the upper a − b.
#define BUTTERFLY(x, d)                                                                          \
  ((v16)((u16)(x) ^ ((lane & (d)) != 0 ? (u16)(0x80000000) : (u16)(0))) +                        \
   __builtin_shufflevector(                                                                      \
       x, x, 0 ^ d, 1 ^ d, 2 ^ d, 3 ^ d, 4 ^ d, 5 ^ d, 6 ^ d, 7 ^ d, 8 ^ d, 9 ^ d, 10 ^ d, 11 ^ d, \
       12 ^ d, 13 ^ d, 14 ^ d, 15 ^ d))

/// The unnormalized Walsh-Hadamard transform of a block, in place.
INLINE void hadamard64(v16 x[4]) {
  const u16 lane = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
  const v16 a = x[0] + x[2], b = x[1] + x[3], c = x[0] - x[2], d = x[1] - x[3];
  x[0] = a + b, x[1] = a - b, x[2] = c + d, x[3] = c - d;
#pragma clang loop unroll(full)
  for (int i = 0; i < 4; i++) {
    x[i] = BUTTERFLY(x[i], 8);
    x[i] = BUTTERFLY(x[i], 4);
    x[i] = BUTTERFLY(x[i], 2);
    x[i] = BUTTERFLY(x[i], 1);
  }
}
#undef BUTTERFLY

/// The bits of |x|. They are ordered like the magnitudes, with NaN above infinity.
INLINE i16 magnitude_bits(v16 x) { return (i16)x & 0x7fffffff; }

/// Rotates `k` terms, padded with zeros to whole blocks, into `to`. Returns the largest magnitude.
INLINE float rotate_row(float *to, const float *from, size_t k) {
  i16 top = 0;
  for (size_t start = 0; start < k; start += W8A8_BLOCK) {
    const float *block = from + start;
    if (k - start < W8A8_BLOCK) {
      memmove(to + start, block, (k - start) * sizeof(float));
      memset(to + k, 0, (start + W8A8_BLOCK - k) * sizeof(float));
      block = to + start;
    }
    v16 x[4];
    for (int i = 0; i < 4; i++) x[i] = load16(block + i * LANES, LANES);
    hadamard64(x);
    for (int i = 0; i < 4; i++) {
      store16(to + start + i * LANES, LANES, x[i]);
      top = __builtin_elementwise_max(top, magnitude_bits(x[i]));
    }
  }
  return __builtin_bit_cast(float, __builtin_reduce_max(top));
}

/// What is added to a code in a panel: VNNI needs one unsigned operand.
INLINE int32_t panel_excess(void) { return int8_excess(8, false); }

/// The same for the weights of a matmul. Attention does not spill.
INLINE int32_t weight_excess(void) { return W8A8_SPILLS ? 128 : panel_excess(); }

/// The header of a quantized row.
typedef struct {
  /// 0 for a row of almost zeros, NaN for one that is not finite.
  float scale;
  /// What its integer sums begin with, to cancel the excess of the panel.
  int32_t start;
} w8a8_row;

/// Quantizes a rotated row, so that `most` gets the code 127. Its blocks of codes are written
/// `step` bytes apart, with the bits `flip` inverted.
INLINE w8a8_row quantize_rotated(
    int8_t *to, size_t step, const float *scratch, size_t k, float most, int32_t flip,
    int32_t excess) {
  const bool usable = most >= 0x1p-100f && most <= 0x1p120f;
  const float inverse = 127 / most;
  i16 sum = 0;
  for (size_t start = 0; start < k; start += W8A8_BLOCK, to += step)
    for (int i = 0; i < 4; i++) {
      const i16 codes =
          usable ? rounded_codes(load16(scratch + start + i * LANES, LANES), inverse) : (i16)(0);
      sum += codes;
      ((c16 *)to)[i] = __builtin_convertvector(codes ^ flip, c16);
    }
  return (w8a8_row){
      usable ? most / 127 : most < 1 ? 0 : NAN, -excess * __builtin_reduce_add(sum)};
}

/// Rotates and quantizes a row.
///
/// - scratch: `ck_w8a8_terms(k)` floats; may be `from`.
static w8a8_row quantize_row(int8_t *to, size_t step, float *scratch, const float *from, size_t k) {
  return quantize_rotated(to, step, scratch, k, rotate_row(scratch, from, k), 0, panel_excess());
}

/// The largest sum of the positive, or of the negative, weights that share 16 bits: the same half
/// of two consecutive quads.
INLINE float narrow_bound(const float *w, size_t terms) {
  float most = 0;
  for (size_t term = 0; term < terms; term += 8)
    for (const float *x = w + term; x <= w + term + 2; x += 2) {
      const float sum = (x[0] + x[1]) + (x[4] + x[5]);
      const float size = (fabsf(x[0]) + fabsf(x[1])) + (fabsf(x[4]) + fabsf(x[5]));
      if (size + fabsf(sum) > most) most = size + fabsf(sum);
    }
  return most / 2;
}

/// Whether activations are stored plus 128, for narrow weights.
INLINE bool is_unsigned(const ck_matmul_args *args) {
#if defined(DOT_AVX2)
  return args->integers == CK_W8A8_NARROW;
#else
  return (void)args, false;
#endif
}

// A strip has a block of headers, one line for each row, and then each block of codes for all its
// rows. A panel has the scales of its columns, the sums of their codes times −128, and then each
// quad of terms for all its columns.

INLINE int8_t *w8a8_strip_row(void *strips, const ck_matmul_args *args, size_t row) {
  return (int8_t *)strips + row / W8A8_ROWS * W8A8_ROWS * ck_w8a8_row_bytes(args) +
         row % W8A8_ROWS * W8A8_BLOCK;
}

/// The spills of a row, `W8A8_ROWS` apart. Those of all strips follow the last strip, and the third
/// word of a row's header counts them.
INLINE ck_w8a8_spill *w8a8_spills(const ck_matmul_args *args, void *strips, size_t row) {
  const size_t rows = (args->m + W8A8_ROWS - 1) / W8A8_ROWS * W8A8_ROWS;
  return (ck_w8a8_spill *)w8a8_strip_row(strips, args, rows) +
         row / W8A8_ROWS * W8A8_ROWS * (ck_w8a8_terms(args->k) / 2) + row % W8A8_ROWS;
}

#if defined(DOT_AVX512)
/// Spills the first code of each pair of a row that would overflow. Returns their number.
INLINE int32_t spill_row(ck_w8a8_spill *spills, int8_t *codes, size_t k) {
  int32_t count = 0;
  for (size_t start = 0; start < k; start += W8A8_BLOCK, codes += W8A8_ROWS * W8A8_BLOCK) {
    const __m512i sums = _mm512_maddubs_epi16(_mm512_set1_epi8(1), _mm512_loadu_si512(codes));
    uint32_t pairs = _mm512_cmpgt_epi16_mask(_mm512_abs_epi16(sums), _mm512_set1_epi16(128));
    for (; pairs; pairs &= pairs - 1) {
      const int term = 2 * __builtin_ctz(pairs);
      spills[count++ * W8A8_ROWS] =
          (ck_w8a8_spill){(uint8_t)codes[term] << term % 4 * 8, (uint32_t)(start + term) / 4};
      codes[term] = 0;
    }
  }
  return count;
}
#endif

/// Quantizes the rows [begin, end) of A into strips.
static void w8a8_rows(
    ck_workspace *space, const ck_matmul_args *args, void *strips, size_t begin, size_t end) {
  float *scratch = ck_buffer_reserve(&space->packed_a, ck_w8a8_terms(args->k));
  enum { STEP = W8A8_ROWS * W8A8_BLOCK };
  for (size_t row = begin; row < end; row++) {
    int8_t *header = w8a8_strip_row(strips, args, row);
    if (args->integers == CK_W16A16) {
      const float scale = quantize_row16(header + STEP, STEP, args->a + row * args->lda, args->k);
      *(w8a8_row *)header = (w8a8_row){scale, 0};
      continue;
    }
    const float most = rotate_row(scratch, args->a + row * args->lda, args->k);
    *(w8a8_row *)header = quantize_rotated(
        header + STEP, STEP, scratch, args->k, most, is_unsigned(args) ? 128 : 0, weight_excess());
#if defined(DOT_AVX512)
    ((int32_t *)header)[2] = spill_row(w8a8_spills(args, strips, row), header + STEP, args->k);
#endif
  }
}

/// Where the column of an output begins in the panels, if its codes have `bytes` bytes.
INLINE uint32_t *panel_column(void *panels, size_t bytes, size_t column) {
  return (uint32_t *)panels + column / PANEL * PANEL * (2 + bytes / 4) + column % PANEL;
}

INLINE void place_words(uint32_t *column, const float *codes, size_t bytes, int32_t excess) {
  for (size_t word = 0; word < bytes / 4; word++) {
    uint32_t value;
    memcpy(&value, codes + word, sizeof value);
    column[(2 + word) * PANEL] = value ^ (uint32_t)excess * 0x01010101;
  }
}

/// Quantizes the weights of one output into its column of the panels.
///
/// - w: scratch of `ck_w8a8_terms(k)` floats; may be `from`.
static void quantize_column(
    void *panels, size_t k, size_t column, float *w, const float *from, bool narrow,
    int32_t excess) {
  const size_t terms = ck_w8a8_terms(k);
  uint32_t *to = panel_column(panels, terms, column);
  float most = rotate_row(w, from, k);
  // Rounding adds up to 2 to a sum of 126, and 128 · 255 fits.
  if (narrow && most <= 0x1p120f) most = narrow_bound(w, terms) * (127.0f / 126);
  // Each code overwrites a float that has been read.
  const w8a8_row row = quantize_rotated((int8_t *)w, W8A8_BLOCK, w, k, most, 0, 0);
  // Each of the two transforms lacks a factor of 1 / √64.
  to[0] = __builtin_bit_cast(uint32_t, row.scale / W8A8_BLOCK);
  int32_t sum = 0;
  for (size_t term = 0; term < terms; term++) sum += ((const int8_t *)w)[term];
  to[PANEL] = (uint32_t)(-128 * sum);
  place_words(to, w, terms, excess);
}

static void w8a8_column(
    void *panels, size_t k, size_t column, float *values, ck_integers integers) {
  if (integers != CK_W16A16) {
    quantize_column(panels, k, column, values, values, integers == CK_W8A8_NARROW, weight_excess());
    return;
  }
  const size_t bytes = ck_code_bytes(k, integers);
  uint32_t *to = panel_column(panels, bytes, column);
  // Each code overwrites a float that has been read.
  to[0] = __builtin_bit_cast(uint32_t, quantize_row16((int8_t *)values, W8A8_BLOCK, values, k));
  place_words(to, values, bytes, 0);
}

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
