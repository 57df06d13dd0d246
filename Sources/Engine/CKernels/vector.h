// Sixteen floats at a time, included once per instruction set. Every operation is one IEEE
// operation per element and no sum is reassociated, so the bits are the same with each set.
#include "internal.h"

#pragma STDC FP_CONTRACT OFF
// Vectors wider than the registers are only passed between functions that are inlined.
#pragma clang diagnostic ignored "-Wpsabi"

#define INLINE static inline __attribute__((always_inline))

typedef float v16 __attribute__((ext_vector_type(16)));
typedef int32_t i16 __attribute__((ext_vector_type(16)));
typedef float v16_unaligned __attribute__((ext_vector_type(16), aligned(4)));

enum { LANES = 16 };

INLINE v16 fma16(v16 a, v16 b, v16 c) { return __builtin_elementwise_fma(a, b, c); }
INLINE v16 sqrt16(v16 x) { return __builtin_elementwise_sqrt(x); }
INLINE v16 abs16(v16 x) { return __builtin_elementwise_abs(x); }
INLINE v16 all16(float x) { return (v16)(x); }

/// n ≤ 16 floats; the lanes beyond are 0.
INLINE v16 load16(const float *x, size_t n) {
  if (n == LANES) return *(const v16_unaligned *)x;
#if WIDTH == 16
  return _mm512_maskz_loadu_ps((__mmask16)((1u << n) - 1), x);
#else
  v16 value = 0;
  memcpy(&value, x, n * sizeof(float));
  return value;
#endif
}

/// The first n lanes; the others become 0.
INLINE v16 first16(v16 x, size_t n) {
  const i16 lane = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
  return lane < (int32_t)n ? x : all16(0);
}

INLINE void store16(float *x, size_t n, v16 value) {
  if (n == LANES)
    *(v16_unaligned *)x = value;
  else
#if WIDTH == 16
    _mm512_mask_storeu_ps(x, (__mmask16)((1u << n) - 1), value);
#else
    memcpy(x, &value, n * sizeof(float));
#endif
}

typedef uint32_t u16 __attribute__((ext_vector_type(16)));

/// Rounds to the nearest bf16, ties to even; NaN stays NaN.
INLINE v16 rounded16(v16 x) {
  const u16 bits = (u16)x;
  const u16 near = bits + 0x7fff + ((bits >> 16) & 1);
  return (v16)((x == x ? near : bits | 0x400000) & 0xffff0000);
}

/// Adds the lanes as a tree, one half to the other.
INLINE float sum16(v16 x) {
  const __auto_type a = x.lo + x.hi;
  const __auto_type b = a.lo + a.hi;
  const __auto_type c = b.lo + b.hi;
  return c.x + c.y;
}

/// Vectors whose long chains of operations are interleaved, to keep the processor's units busy.
enum { TOGETHER = WIDTH == 16 ? 4 : 2 };

/// A statement for each of `count` vectors, `j` being its index.
#define INTERLEAVED(count, statement)                                      \
  _Pragma("clang loop unroll(full)") for (int j = 0; j < (count); j++) { \
    statement;                                                             \
  }

/// Replaces `count` ≤ TOGETHER vectors x with e^x, within 1 ulp or so; 0 below about −103.97, ∞
/// above 88.73, subnormals included.
///
/// x = n·ln 2 + r with ln 2 in two parts; e^r by its Taylor polynomial of degree 7, whose error is
/// below 6e-9 for |r| ≤ ln 2 / 2; 2^n as two factors, so that neither overflows.
INLINE void exp_each(v16 *x, const int count) {
  static const float taylor[] = {1.0f / 720, 1.0f / 120, 1.0f / 24, 1.0f / 6, 0.5f, 1, 1};
  const float round = 0x1.8p23f;  // adding and subtracting it rounds to an integer
  v16 shifted[TOGETHER], n[TOGETHER], r[TOGETHER];
  INTERLEAVED(count, r[j] = x[j] > 89.0f ? all16(89.0f) : x[j])
  INTERLEAVED(count, r[j] = r[j] < -105.0f ? all16(-105.0f) : r[j])
  INTERLEAVED(count, shifted[j] = fma16(r[j], all16(0x1.715476p0f), all16(round)))
  INTERLEAVED(count, n[j] = shifted[j] - round)
  INTERLEAVED(count, r[j] = fma16(n[j], all16(-0x1.62e4p-1f), r[j]))
  INTERLEAVED(count, r[j] = fma16(n[j], all16(-0x1.7f7d1cp-20f), r[j]))
  INTERLEAVED(count, x[j] = all16(1.0f / 5040))
#pragma clang loop unroll(full)
  for (int i = 0; i < 7; i++) INTERLEAVED(count, x[j] = fma16(x[j], r[j], all16(taylor[i])))
#pragma clang loop unroll(full)
  for (int j = 0; j < count; j++) {
#if WIDTH == 16
    // Bit-identical: only the second of the two multiplications below can round.
    x[j] = _mm512_scalef_ps(x[j], n[j]);
#else
    const i16 power = __builtin_bit_cast(i16, shifted[j]) - __builtin_bit_cast(int32_t, round);
    const i16 half = power >> 1;
    x[j] = x[j] * (v16)((half + 127) << 23) * (v16)((power - half + 127) << 23);
#endif
  }
}

INLINE v16 exp16(v16 x) {
  exp_each(&x, 1);
  return x;
}

/// 1 / (1 + e^−x)
INLINE v16 sigmoid16(v16 x) { return all16(1) / (all16(1) + exp16(-x)); }

/// Φ(x) of the normal distribution; also sets `bell` to e^(−x²/2).
///
/// The upper tail is e^(−x²/2) · t · P(t) with t = 1 / (1 + 0.3 |x|). P has degree 9 and an error
/// of 4e-9 of the tail for |x| ≤ 14; beyond, the tail is 0 in f32. The rounding error of x² is
/// corrected, because the exponential would multiply it.
INLINE v16 normal16(v16 x, v16 *bell) {
  v16 a = abs16(x);
  a = a > 20.0f ? all16(20) : a;  // there the tail is 0 already
  v16 half = a * 0.5f;
  v16 square = half * a;
  v16 rest = fma16(half, a, -square);
  v16 e = exp16(-square);
  e = fma16(-rest, e, e);
  v16 t = all16(1) / fma16(a, all16(0.3f), all16(1));
  v16 p = all16(-2.061294598e-02f);
  p = fma16(p, t, all16(1.123764146e-01f));
  p = fma16(p, t, all16(-2.280690159e-01f));
  p = fma16(p, t, all16(1.915837044e-01f));
  p = fma16(p, t, all16(-7.924901525e-02f));
  p = fma16(p, t, all16(9.605872966e-02f));
  p = fma16(p, t, all16(7.842526857e-02f));
  p = fma16(p, t, all16(1.102273904e-01f));
  p = fma16(p, t, all16(1.195728332e-01f));
  p = fma16(p, t, all16(1.196866345e-01f));
  v16 tail = e * t * p;
  *bell = e;
  return x > 0.0f ? all16(1) - tail : tail;
}
