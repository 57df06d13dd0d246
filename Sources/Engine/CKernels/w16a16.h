// The numbers of a W16A16 matrix multiplication: 16-bit weights with one scale for each output
// channel, and 16-bit activations with one for each token. w8a8_matmul.h multiplies them. Included
// once per instruction set.
//
// Each row is scaled to a Euclidean norm of 2^15 − 1. Every code then fits 16 bits and, by the
// Cauchy-Schwarz inequality, every sum of products fits 32. The rounding error of a row is
// √(k / 12) / 2^15 of its norm, with or without outliers, so no rotation is needed.

/// Terms in a block of 64 bytes.
enum { W16_BLOCK = 2 * LANES };

typedef int16_t s16 __attribute__((ext_vector_type(16), aligned(2)));

/// Quantizes a row, padded with zeros to whole blocks, which are written `step` bytes apart.
/// Returns its scale: 0 for a row of almost zeros, NaN for one whose norm is not finite.
INLINE float quantize_row16(int8_t *to, size_t step, const float *from, size_t k) {
  v16 squares[2] = {0, 0};
  size_t done = 0;
  for (; done + W16_BLOCK <= k; done += W16_BLOCK)
    for (int half = 0; half < 2; half++) {
      const v16 x = load16(from + done + half * LANES, LANES);
      squares[half] = fma16(x, x, squares[half]);
    }
  float rest[W16_BLOCK] = {0};
  if (done < k) memcpy(rest, from + done, (k - done) * sizeof(float));
  for (int half = 0; half < 2; half++) {
    const v16 x = load16(rest + half * LANES, LANES);
    squares[half] = fma16(x, x, squares[half]);
  }
  const float norm = __builtin_sqrtf(sum16(squares[0] + squares[1]));
  const bool usable = norm >= 0x1p-50f && norm < INFINITY;
  const float inverse = INT16_MAX / norm;
  for (size_t start = 0; start < k; start += W16_BLOCK, to += step)
    for (int half = 0; half < 2; half++) {
      const v16 x = load16((start < done ? from + start : rest) + half * LANES, LANES);
      ((s16 *)to)[half] = usable ? __builtin_convertvector(rounded_codes(x, inverse), s16) : 0;
    }
  return usable ? norm / INT16_MAX : norm < 1 ? 0 : NAN;
}

/// sum + Σ weight · term, over the two halves of each lane.
INLINE vi dot2(vi sum, vi weights, vi terms) {
#if defined(DOT_VNNI)
  // The compiler would split the intrinsic into two instructions.
  __asm__("vpdpwssd %2, %1, %0" : "+v"(sum) : "v"(weights), "v"(terms));
  return sum;
#elif defined(DOT_AVX512)
  return sum + (vi)_mm512_madd_epi16((__m512i)weights, (__m512i)terms);
#elif defined(DOT_AVX2)
  return sum + (vi)_mm256_madd_epi16((__m256i)weights, (__m256i)terms);
#else
  const vi low = (vi)((vu)weights << 16) >> 16, low_terms = (vi)((vu)terms << 16) >> 16;
  return sum + low * low_terms + (weights >> 16) * (terms >> 16);
#endif
}
