// The operands of a W8A8 matmul: 8-bit weights with one scale for each output channel, and 8-bit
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
