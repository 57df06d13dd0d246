// Writes quantised rows into panels and reads them back.
#include "internal.h"

size_t ck_quantized_bytes(const ck_pool *pool, const ck_quantized *codes, size_t n, size_t k) {
  const size_t panel = ck_pool_kernels(pool)->panel;
  return ck_unit_place(codes, panel, k, (n + panel - 1) / panel * panel, 0);
}

/// The f16 bits of a float that is exact in f16.
static uint16_t f16_bits(float x) {
  uint32_t bits;
  memcpy(&bits, &x, sizeof bits);
  const uint32_t sign = bits >> 16 & 0x8000, size = bits & 0x7fffffff;
  if (size >= 0x7f800000) return (uint16_t)(sign | 0x7c00 | (size & 0x7fffff ? 0x200 : 0));
  if (size >= 0x38800000) return (uint16_t)(sign | ((size - 0x38000000) >> 13));
  return (uint16_t)(sign | (uint32_t)(fabsf(x) * 0x1p24f));
}

static float f16_value(uint16_t bits) {
  const float sign = bits & 0x8000 ? -1 : 1, size = (float)(bits & 0x3ff);
  const int exponent = bits >> 10 & 31;
  if (exponent == 31) return size > 0 ? NAN : sign * INFINITY;
  return sign * (exponent ? ldexpf(1024 + size, exponent - 25) : size * 0x1p-24f);
}

/// Writes a column's scales (which = 0) or offsets (1) into a unit's head.
static void place_scales(
    const ck_quantized *codes, size_t panel, uint8_t *unit, size_t column, size_t which,
    size_t index, const float *values, const int8_t *steps) {
  const size_t blocks = ck_unit_terms(codes) / codes->block;
  if (codes->scales == CK_SCALES_SUPER_BLOCK)
    ((uint16_t *)unit)[which * panel + column] = f16_bits(values[index]);
  for (size_t b = 0; b < blocks; b++) {
    uint8_t *place = unit + ck_scales_place(codes, panel, b, which);
    const size_t from = index * blocks + b;
    switch (codes->scales) {
      case CK_SCALES_F32: ((float *)place)[column] = values[from]; break;
      case CK_SCALES_F16: ((uint16_t *)place)[column] = f16_bits(values[from]); break;
      case CK_SCALES_SUPER_BLOCK: ((int8_t *)place)[column] = steps[from]; break;
    }
  }
}

static float placed_scale(
    const ck_quantized *codes, size_t panel, const uint8_t *unit, size_t column, size_t block,
    size_t which) {
  const uint8_t *place = unit + ck_scales_place(codes, panel, block, which);
  switch (codes->scales) {
    case CK_SCALES_F32: return ((const float *)place)[column];
    case CK_SCALES_F16: return f16_value(((const uint16_t *)place)[column]);
    case CK_SCALES_SUPER_BLOCK: break;
  }
  return f16_value(((const uint16_t *)unit)[which * panel + column]) *
         (float)((const int8_t *)place)[column];
}

/// Byte offset of the quad with term `p`, counted from the end of the unit's head.
static size_t quad_place(const ck_quantized *codes, size_t panel, size_t p) {
  return p / 4 * (panel / 2 * (size_t)codes->bits);
}

/// Writes four codes of a column into their quad, whose bits must be 0.
static void put_codes(int bits, size_t panel, uint8_t *quad, size_t column, const uint8_t *codes) {
  const size_t half = panel / 2;
  uint32_t four, word;
  memcpy(&four, codes, sizeof four);
  if (bits == 8) {
    memcpy(quad + 4 * column, &four, sizeof four);
    return;
  }
  uint8_t *nibbles = quad + 4 * (column < half ? column : column - half);
  memcpy(&word, nibbles, sizeof word);
  word |= (four & 0x0f0f0f0f) << (column < half ? 0 : 4);
  memcpy(nibbles, &word, sizeof word);
  uint8_t *plane = quad + 4 * half;
  for (int bit = 4; bit < bits; bit++, plane += half) {
    // The product moves the lowest bit of each byte into the highest byte.
    const uint32_t gathered = (four >> bit & 0x01010101) * 0x01020408 >> 24;
    plane[column / 2] |= (uint8_t)(gathered << 4 * (column % 2));
  }
}

/// The value of the code of term `p`, not yet scaled.
static int code_value(
    const ck_quantized *codes, size_t panel, const uint8_t *quad, size_t p, size_t column) {
  const size_t half = panel / 2, place = column * 4 + p % 4;
  if (codes->bits == 8) return (int8_t)quad[place];
  int code = quad[column % half * 4 + p % 4] >> (column < half ? 0 : 4) & 15;
  const uint8_t *plane = quad + 4 * half;
  for (int bit = 4; bit < codes->bits; bit++, plane += half)
    code |= (plane[place / 8] >> place % 8 & 1) << bit;
  return codes->offsets ? code : code - (1 << (codes->bits - 1));
}

void ck_quantized_place(
    const ck_pool *pool, const ck_quantized *codes, size_t k, size_t row,
    const ck_quant_row *values) {
  const size_t panel = ck_pool_kernels(pool)->panel, column = row % panel;
  const size_t terms = ck_unit_terms(codes);
  const size_t head = ck_unit_head(codes, panel), size = ck_unit_bytes(codes, panel);
  const size_t step = quad_place(codes, panel, 4);
  const int bits = codes->bits;
  uint8_t *unit = codes->panels + ck_unit_place(codes, panel, k, row, 0);
  for (size_t u = 0; u < k / terms; u++, unit += size) {
    place_scales(codes, panel, unit, column, 0, u, values->scales, values->scale_steps);
    if (codes->offsets)
      place_scales(codes, panel, unit, column, 1, u, values->offsets, values->offset_steps);
    uint8_t *quad = unit + head;
    const uint8_t *from = values->codes + u * terms;
    for (size_t p = 0; p < terms; p += 4, quad += step)
      put_codes(bits, panel, quad, column, from + p);
  }
}

void ck_quantized_row(
    const ck_pool *pool, const ck_quantized *codes, size_t k, size_t row, float *values) {
  const size_t panel = ck_pool_kernels(pool)->panel, column = row % panel;
  const size_t terms = ck_unit_terms(codes);
  const size_t head = ck_unit_head(codes, panel), size = ck_unit_bytes(codes, panel);
  const uint8_t *unit = codes->panels + ck_unit_place(codes, panel, k, row, 0);
  for (size_t term = 0; term < k; term += terms, unit += size) {
    float scale = 0, offset = 0;
    for (size_t p = 0; p < terms; p++) {
      if (p % codes->block == 0) {
        scale = placed_scale(codes, panel, unit, column, p / codes->block, 0);
        if (codes->offsets)
          offset = placed_scale(codes, panel, unit, column, p / codes->block, 1);
      }
      const uint8_t *quad = unit + head + quad_place(codes, panel, p);
      const float code = (float)code_value(codes, panel, quad, p, column);
      values[term + p] = codes->offsets ? fmaf(code, scale, offset) : code * scale;
    }
  }
}
