// The integer instructions behind int8_matmul.h. Included once per instruction set.
//
// Each instruction set defines three functions: `int8_ready` prepares a quad of codes for many
// rows; `int8_excess` returns by how much prepared codes exceed their values; `dot4` adds
// Σ code · a over the four terms to a partial sum. The including file may choose instructions:
//   DOT_VNNI    AVX-512 VNNI
//   DOT_AVX512  AVX-512 BW
//   DOT_AVX2
//   DOT_SDOT    the dot product instructions of Armv8.2
//   NEON        otherwise, the widening multiplications of Armv8.0
#if defined(DOT_VNNI)
typedef vi ready_quad;

// The instruction needs one unsigned operand.
INLINE ready_quad int8_ready(vi quad, const int bits) {
  return bits == 8 ? quad ^ (vi)(int32_t)0x80808080 : quad;
}

INLINE int32_t int8_excess(const int bits, const bool offsets) {
  return bits == 8 ? 128 : code_middle(bits, offsets);
}

INLINE vi dot4(vi sum, ready_quad quad, vi a, const int bits) {
  (void)bits;
  return (vi)_mm512_dpbusd_epi32((__m512i)sum, (__m512i)quad, (__m512i)a);
}
#else
INLINE int32_t int8_excess(const int bits, const bool offsets) {
  return code_middle(bits, offsets);
}

#if defined(DOT_AVX512) || defined(DOT_AVX2)
// The instruction adds pairs of products in 16 bits: at most 2 · 128 · 127, which fits. One operand
// is unsigned, so the sign of 8-bit codes moves to the other.
#if defined(DOT_AVX512)
typedef struct { __m512i size; __mmask64 below; } ready_quad;

INLINE ready_quad int8_ready(vi quad, const int bits) {
  const __m512i codes = (__m512i)quad;
  if (bits < 8) return (ready_quad){codes, 0};
  return (ready_quad){_mm512_abs_epi8(codes), _mm512_movepi8_mask(codes)};
}

INLINE vi dot4(vi sum, ready_quad quad, vi a, const int bits) {
  __m512i terms = (__m512i)a;
  if (bits == 8) terms = _mm512_mask_sub_epi8(terms, quad.below, _mm512_setzero_si512(), terms);
  return (vi)_mm512_add_epi16((__m512i)sum, _mm512_maddubs_epi16(quad.size, terms));
}

INLINE vi widened(vi pairs) { return (vi)_mm512_madd_epi16((__m512i)pairs, _mm512_set1_epi16(1)); }
#else
typedef struct { __m256i size, codes; } ready_quad;

INLINE ready_quad int8_ready(vi quad, const int bits) {
  const __m256i codes = (__m256i)quad;
  return (ready_quad){bits == 8 ? _mm256_abs_epi8(codes) : codes, codes};
}

INLINE vi dot4(vi sum, ready_quad quad, vi a, const int bits) {
  __m256i terms = (__m256i)a;
  if (bits == 8) terms = _mm256_sign_epi8(terms, quad.codes);
  return (vi)_mm256_add_epi16((__m256i)sum, _mm256_maddubs_epi16(quad.size, terms));
}

INLINE vi widened(vi pairs) { return (vi)_mm256_madd_epi16((__m256i)pairs, _mm256_set1_epi16(1)); }
#endif
#else
typedef vi ready_quad;

INLINE ready_quad int8_ready(vi quad, const int bits) {
  (void)bits;
  return quad;
}

INLINE vi dot4(vi sum, ready_quad quad, vi a, const int bits) {
  (void)bits;
#if defined(DOT_SDOT)
  return (vi)vdotq_s32((int32x4_t)sum, (int8x16_t)quad, (int8x16_t)a);
#elif defined(NEON)
  // Pairs of products fit 16 bits: at most 2 · 128 · 127.
  const int16x8_t low = vmull_s8(vget_low_s8((int8x16_t)quad), vget_low_s8((int8x16_t)a));
  const int16x8_t high = vmull_high_s8((int8x16_t)quad, (int8x16_t)a);
  return (vi)vpadalq_s16((int32x4_t)sum, vpaddq_s16(low, high));
#else
#pragma clang loop unroll(full)
  for (int t = 0; t < 4; t++)
    sum += ((quad << (24 - 8 * t)) >> 24) * ((a << (24 - 8 * t)) >> 24);
  return sum;
#endif
}
#endif
#endif

// A partial sum takes `partial_quads` quads. It starts as `partial_begin`; `partial_end` adds it
// to the sum of its block.
#if defined(DOT_AVX512) || defined(DOT_AVX2)
// Partial sums are pairs of 16 bits, which saves a third of the instructions for short codes. Eight
// quads of 4 bits reach 8 · 2 · 15 · 127 = 30,480; each further bit halves their number.
INLINE size_t partial_quads(const int bits) { return bits == 8 ? 1 : 1u << (7 - bits); }

INLINE vi partial_begin(vi sum) { return sum & 0; }

INLINE vi partial_end(vi sum, vi partial) { return sum + widened(partial); }

/// Keeps the compiler from reordering integer sums, after which they do not fit the registers.
#define KEEP_IN_ORDER(sum) __asm__ volatile("" : "+v"(sum))
#else
INLINE size_t partial_quads(const int bits) {
  (void)bits;
  return QUANT_GROUP / 4;
}

INLINE vi partial_begin(vi sum) { return sum; }

INLINE vi partial_end(vi sum, vi partial) {
  (void)sum;
  return partial;
}

#define KEEP_IN_ORDER(sum) (void)(sum)
#endif

#if defined(DOT_SDOT)
/// sum += Σ code · a, for the quad of activations in one lane of `terms`.
INLINE vi dot4_lane(vi sum, vi quad, vi terms, const int lane) {
  const int8x16_t codes = (int8x16_t)quad, a = (int8x16_t)terms;
  switch (lane) {
    case 0: return (vi)vdotq_laneq_s32((int32x4_t)sum, codes, a, 0);
    case 1: return (vi)vdotq_laneq_s32((int32x4_t)sum, codes, a, 1);
    case 2: return (vi)vdotq_laneq_s32((int32x4_t)sum, codes, a, 2);
    default: return (vi)vdotq_laneq_s32((int32x4_t)sum, codes, a, 3);
  }
}

/// Four consecutive quads of activations, one in each lane.
INLINE vi int8_lanes(const int32_t *a) { return *(const vi_unaligned *)a; }
#endif

/// A quad of activations in every lane.
INLINE vi int8_terms(const int32_t *a) {
#if defined(DOT_AVX2)
  // The compiler would load it once for each use, and by an instruction that takes a vector unit.
  vi terms;
  __asm__("vbroadcastss %1, %0" : "=x"(terms) : "m"(*a));
  return terms;
#else
  return (vi)(*a);
#endif
}
