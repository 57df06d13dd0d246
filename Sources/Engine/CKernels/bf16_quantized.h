// Quantised weights in a bf16 matmul: a few columns at a time are dequantised into bf16 panels and
// multiplied as in bf16_matmul.h. The result is bit-identical to dequantizing the whole matrix
// first. Included once per instruction set.

/// Dequantises pair `p` of a quad for half a panel.
INLINE void decode_both(
    vf *lower, vf *upper, vi quad, const int p, vf scale, vf offset, const ck_quantized form) {
  *lower = decoded(
      quad_term(quad, PAIR_TERM(p, 0), form.bits, form.offsets), scale, offset, form.offsets);
  *upper = decoded(
      quad_term(quad, PAIR_TERM(p, 1), form.bits, form.offsets), scale, offset, form.offsets);
}

/// Dequantises a unit into bf16 panels (see bf16_matmul.h), which are `words` apart.
INLINE void unit_pairs(
    uint32_t *to, size_t words, size_t column, const uint8_t *unit, const ck_quantized form) {
  uint32_t *low_to = to + column / BF16_PANEL * words + column % BF16_PANEL;
  uint32_t *high_to =
      to + (column + WIDTH) / BF16_PANEL * words + (column + WIDTH) % BF16_PANEL;
  const uint8_t *codes = unit + ck_unit_head(&form, PANEL);
  for (size_t b = 0; b < ck_unit_terms(&form) / form.block; b++) {
    const vf scale0 = block_scales(unit, form, b, 0, 0);
    const vf scale1 = block_scales(unit, form, b, 0, WIDTH);
    const vf offset0 = form.offsets ? block_scales(unit, form, b, 1, 0) : (vf)(0);
    const vf offset1 = form.offsets ? block_scales(unit, form, b, 1, WIDTH) : (vf)(0);
    for (size_t q = 0; q < form.block / 4; q++, codes += quad_bytes(form.bits)) {
      vi low, high;
      quad_codes(&low, &high, codes, form.bits);
#pragma clang loop unroll(full)
      for (int p = 0; p < 2; p++, low_to += BF16_PANEL, high_to += BF16_PANEL) {
        vf lower, upper;
        decode_both(&lower, &upper, low, p, scale0, offset0, form);
        *(vu_unaligned *)low_to = bf16_pairs(lower, upper);
        decode_both(&lower, &upper, high, p, scale1, offset1, form);
        *(vu_unaligned *)high_to = bf16_pairs(lower, upper);
      }
    }
  }
}

/// Dequantises the columns of a matmul into bf16 panels. Quantised panels are always converted
/// whole, so one bf16 panel more than needed may be written.
static void bf16_code_panels(const ck_matmul_args *args, void *panels) {
  const ck_quantized *codes = args->codes;
  const size_t k = args->k, terms = ck_unit_terms(codes), size = ck_unit_bytes(codes, PANEL);
  const size_t words = k / 2 * BF16_PANEL;
  const uint64_t before = flush_begin();
  for (size_t column = 0; column < args->n; column += PANEL) {
    const uint8_t *unit = code_unit(codes, k, args->first_column + column, 0);
    uint32_t *to = (uint32_t *)panels;
    for (size_t p = 0; p < k; p += terms, unit += size, to += terms / 2 * BF16_PANEL) {
#define CALL(form) unit_pairs(to, words, column, unit, form)
      BY_FORM(codes, CALL);
#undef CALL
    }
  }
  flush_end(before);
}
