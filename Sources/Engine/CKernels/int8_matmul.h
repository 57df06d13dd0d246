// Multiplies 8-bit activations with quantised weights. Integer arithmetic is exact, so every
// instruction set gives bit-identical results. Included once per instruction set.
//
// Every CHUNK terms of a row of A share a scale; each block of codes has its own. For each chunk in
// order, C = fma(scale of A, P, C). P begins with 0; for each block of the chunk in order it
// becomes fma(scale of the block, Σ code · a, P), then with offsets fma(offset, Σ a, P).

enum {
  /// Terms of a row of A that share a scale.
  CHUNK = SUPER_BLOCK,
  /// Rows of a tile. Each row needs two registers of integer sums and two of float sums. AVX2 keeps
  /// the latter on the stack, which costs less than reading the codes for every three rows.
  DOT_ROWS = 6,
  /// How many groups of codes ahead a single tile of rows prefetches. Without this, generating text
  /// token by token spends a fifth of its time waiting for memory.
  GROUPS_AHEAD = 8,
  /// From this many tiles of rows on, a panel's codes are unpacked to bytes first.
  SPREAD_TILES = 3,
};

/// Some rows of A, rounded to 8 bits. Elements of different rows are side by side: scales
/// (chunks, rows), blocks (blocks, rows), quads of terms (k / 4, rows).
typedef struct {
  float *scales;
  /// For each block, with offsets: Σ a, as the bits of a float. Without: the integer −excess · Σ a,
  /// which turns Σ (code + excess) · a into Σ code · a; see `int8_excess`.
  int32_t *blocks;
  int32_t *quads;
} int8_rows;

INLINE int8_rows int8_rows_at(float *memory, size_t rows, size_t k, size_t block) {
  int8_rows a = {.scales = memory};
  a.blocks = (int32_t *)(memory + (k + CHUNK - 1) / CHUNK * rows);
  a.quads = a.blocks + k / block * rows;
  return a;
}

typedef int8_t c16 __attribute__((ext_vector_type(16), aligned(1)));

/// Rounds sixteen scaled terms to integers, ties to even. They must be below 2^22 in magnitude.
INLINE i16 rounded_codes(v16 x, float inverse) {
  const float round = 0x1.8p23f;  // adding it leaves the integer in the low bits
  const v16 shifted = x * inverse + round;
  return __builtin_bit_cast(i16, shifted) - __builtin_bit_cast(int32_t, round);
}

/// Rounds row `r` of `rows` to 8 bits.
static void int8_row(
    const int8_rows *a, size_t r, size_t rows, const float *x, size_t k,
    const ck_quantized *codes) {
  const size_t block = codes->block;
  const int32_t excess = int8_excess(codes->bits, codes->offsets);
  for (size_t start = 0; start < k; start += CHUNK) {
    const size_t length = k - start < CHUNK ? k - start : CHUNK;
    v16 top = 0;
    for (size_t i = 0; i < length; i += LANES) {
      const v16 size = abs16(load16(x + start + i, LANES));
      top = size > top ? size : top;
    }
    // Floats without a sign are ordered like their bits, and an integer maximum is found as a tree.
    const float most = __builtin_bit_cast(float, __builtin_reduce_max((i16)top));
    // NaN becomes 0, and so does the whole chunk if its largest value is unusable as a scale.
    const bool usable = most >= 0x1p-100f && most <= 0x1p120f;
    const float inverse = usable ? 127 / most : 0;
    a->scales[start / CHUNK * rows + r] = usable ? most / 127 : 0;
    for (size_t i = 0; i < length; i += block) {
      i16 sum = 0;
      for (size_t j = i; j < i + block; j += LANES) {
        v16 value = load16(x + start + j, LANES);
        if (!usable) value = 0;
        const i16 rounded = rounded_codes(value == value ? value : all16(0), inverse);
        sum += rounded;
        const c16 bytes = __builtin_convertvector(rounded, c16);
        int32_t quads[4];
        memcpy(quads, &bytes, sizeof quads);
        for (size_t q = 0; q < 4; q++) a->quads[((start + j) / 4 + q) * rows + r] = quads[q];
      }
      const int32_t total = __builtin_reduce_add(sum);
      a->blocks[(start + i) / block * rows + r] =
          codes->offsets ? __builtin_bit_cast(int32_t, (float)total) : -excess * total;
    }
  }
}

/// What to prefetch while a tile is multiplied: for each block the next `bytes` bytes from `next`
/// on, and of these a cache line every `step` bytes, beginning with `first`.
typedef struct {
  const uint8_t *next;
  size_t bytes, first, step;
} int8_fetch;

/// sum (rows, 2) += Σ code · a over `count` quads, which fit one partial sum.
INLINE void add_quads(
    const int rows, vi sum[DOT_ROWS][2], const int32_t *a, const uint8_t *codes, const size_t count,
    const int stored_bits, const int bits) {
  vi partial[DOT_ROWS][2];
#pragma clang loop unroll(full)
  for (int r = 0; r < rows; r++)
    for (int v = 0; v < 2; v++) partial[r][v] = partial_begin(sum[r][v]);
#pragma clang loop unroll(full)
  for (size_t q = 0; q < count; q++, codes += quad_bytes(stored_bits), a += rows) {
    vi low, high;
    quad_codes(&low, &high, codes, stored_bits);
    const ready_quad ready[2] = {int8_ready(low, bits), int8_ready(high, bits)};
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++) {
#if defined(DOT_SDOT)
      // The quads of all rows are consecutive, and there are four or eight for each row.
      const int word = (int)q * rows + r;
      const vi lanes = int8_lanes(a + r - word % 4);
      for (int v = 0; v < 2; v++) sum[r][v] = dot4_lane(sum[r][v], ready[v], lanes, word % 4);
      continue;
#endif
      const vi terms = int8_terms(a + r);
      for (int v = 0; v < 2; v++) {
        partial[r][v] = dot4(partial[r][v], ready[v], terms, bits);
        if (q + 1 < count) {
          KEEP_IN_ORDER(partial[r][v]);
        } else {
          sum[r][v] = partial_end(sum[r][v], partial[r][v]);
          KEEP_IN_ORDER(sum[r][v]);
        }
      }
    }
  }
}

/// c (rows, PANEL) += the rows of `a` times a quantised panel; with `fresh` c is overwritten.
///
/// - bits: those of the codes. If `form` has more, `spread_panel` has unpacked them to bytes.
INLINE void int8_tile(
    const int rows, int8_rows a, const uint8_t *unit, size_t k, float *c, size_t ldc,
    bool fresh, int8_fetch fetch, const ck_quantized form, const int bits) {
  const size_t block = form.block, terms = ck_unit_terms(&form), quad = quad_bytes(form.bits);
  const size_t run = partial_quads(bits) < block / 4 ? partial_quads(bits) : block / 4;
  const bool offsets = form.offsets;
  for (size_t start = 0; start < k; start += CHUNK) {
    const size_t length = k - start < CHUNK ? k - start : CHUNK;
    vf part[DOT_ROWS][2];
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++) part[r][0] = part[r][1] = 0;
    for (size_t p = 0; p < length; p += terms, unit += ck_unit_bytes(&form, PANEL)) {
      const uint8_t *codes = unit + ck_unit_head(&form, PANEL);
      for (size_t b = 0; b < terms / block; b++, fetch.next += fetch.bytes) {
        for (size_t i = fetch.first; i < fetch.bytes; i += fetch.step)
          __builtin_prefetch(fetch.next + i);
        vi sum[DOT_ROWS][2];
#pragma clang loop unroll(full)
        for (int r = 0; r < rows; r++)
          sum[r][0] = sum[r][1] = (vi)(offsets ? 0 : a.blocks[r]);
#pragma clang loop unroll(full)
        for (size_t q = 0; q < block / 4; q += run, codes += run * quad, a.quads += run * rows)
          add_quads(rows, sum, a.quads, codes, run, form.bits, bits);
        const vf scale0 = block_scales(unit, form, b, 0, 0);
        const vf scale1 = block_scales(unit, form, b, 0, WIDTH);
#pragma clang loop unroll(full)
        for (int r = 0; r < rows; r++) {
          part[r][0] = __builtin_elementwise_fma(AS_FLOATS(sum[r][0]), scale0, part[r][0]);
          part[r][1] = __builtin_elementwise_fma(AS_FLOATS(sum[r][1]), scale1, part[r][1]);
        }
        if (offsets) {
          const vf offset0 = block_scales(unit, form, b, 1, 0);
          const vf offset1 = block_scales(unit, form, b, 1, WIDTH);
#pragma clang loop unroll(full)
          for (int r = 0; r < rows; r++) {
            const vf total = (vf)(__builtin_bit_cast(float, a.blocks[r]));
            part[r][0] = __builtin_elementwise_fma(total, offset0, part[r][0]);
            part[r][1] = __builtin_elementwise_fma(total, offset1, part[r][1]);
          }
        }
        a.blocks += rows;
      }
    }
#pragma clang loop unroll(full)
    for (int r = 0; r < rows; r++)
#pragma clang loop unroll(full)
      for (int v = 0; v < 2; v++) {
        vf_unaligned *place = (vf_unaligned *)(c + (size_t)r * ldc + v * WIDTH);
        const vf before = fresh && start == 0 ? (vf)(0) : *place;
        *place = __builtin_elementwise_fma(part[r][v], (vf)(a.scales[r]), before);
      }
    a.scales += rows;
  }
}

/// The format that `spread_panel` writes: bytes, scales in f32.
#define SPREAD(block, offsets) FORM(8, block, offsets, F32)

#define DOT_TILE(rows)                                                                     \
  static void int8_tile_##rows(                                                             \
      const ck_quantized *codes, int8_rows a, const uint8_t *unit, size_t k, float *c, size_t ldc, \
      bool fresh, int8_fetch fetch) {                                                       \
    BY_FORM(codes, DOT_CALL_##rows);                                                       \
  }                                                                                        \
  static void spread_tile_##rows(                                                          \
      const ck_quantized *codes, int8_rows a, const uint8_t *unit, size_t k, float *c, size_t ldc, \
      bool fresh, int8_fetch fetch) {                                                       \
    if (codes->block == 16)                                                                \
      int8_tile(rows, a, unit, k, c, ldc, fresh, fetch, SPREAD(16, false), 6);             \
    else if (partial_quads(codes->bits) < partial_quads(4))                                \
      SPREAD_CALL(rows, 5);                                                                \
    else                                                                                   \
      SPREAD_CALL(rows, 4);                                                                \
  }
#define SPREAD_CALL(rows, bits)                                                               \
  (codes->offsets ? int8_tile(rows, a, unit, k, c, ldc, fresh, fetch, SPREAD(32, true), bits) \
                  : int8_tile(rows, a, unit, k, c, ldc, fresh, fetch, SPREAD(32, false), bits))
#define DOT_CALL(rows, form) int8_tile(rows, a, unit, k, c, ldc, fresh, fetch, form, (form).bits)
#define DOT_CALL_1(form) DOT_CALL(1, form)
#define DOT_CALL_2(form) DOT_CALL(2, form)
#define DOT_CALL_3(form) DOT_CALL(3, form)
#define DOT_CALL_4(form) DOT_CALL(4, form)
#define DOT_CALL_5(form) DOT_CALL(5, form)
#define DOT_CALL_6(form) DOT_CALL(6, form)
DOT_TILE(1) DOT_TILE(2) DOT_TILE(3) DOT_TILE(4) DOT_TILE(5) DOT_TILE(6)
#undef DOT_TILE

typedef void int8_function(
    const ck_quantized *codes, int8_rows a, const uint8_t *unit, size_t k, float *c, size_t ldc,
    bool fresh, int8_fetch fetch);

/// [rows − 1], for packed codes and for codes unpacked to bytes.
static int8_function *const int8_tiles[DOT_ROWS] = {
    int8_tile_1, int8_tile_2, int8_tile_3, int8_tile_4, int8_tile_5, int8_tile_6,
};
static int8_function *const spread_tiles[DOT_ROWS] = {
    spread_tile_1, spread_tile_2, spread_tile_3, spread_tile_4, spread_tile_5, spread_tile_6,
};

INLINE void spread_unit(uint8_t *to, const uint8_t *unit, const ck_quantized form) {
  const ck_quantized wide = SPREAD(form.block, form.offsets);
  const size_t head = ck_unit_head(&wide, PANEL), within = QUANT_GROUP / form.block;
  const uint8_t *codes = unit + ck_unit_head(&form, PANEL);
  for (size_t b = 0; b < ck_unit_terms(&form) / form.block; b++) {
    uint8_t *target = to + b / within * ck_unit_bytes(&wide, PANEL);
    for (size_t which = 0; which < (form.offsets ? 2 : 1); which++) {
      vf_unaligned *scales =
          (vf_unaligned *)(target + ck_scales_place(&wide, PANEL, b % within, which));
      scales[0] = block_scales(unit, form, b, which, 0);
      scales[1] = block_scales(unit, form, b, which, WIDTH);
    }
    vi_unaligned *quads = (vi_unaligned *)(target + head) + b % within * form.block / 2;
    for (size_t q = 0; q < form.block / 4; q++, codes += quad_bytes(form.bits)) {
      vi low, high;
      quad_codes(&low, &high, codes, form.bits);
      quads[2 * q] = low;
      quads[2 * q + 1] = high;
    }
  }
}

/// Unpacks a panel of codes below 8 bits to bytes, with scales in f32. With many rows this is
/// cheaper than unpacking the codes for each tile.
static const uint8_t *spread_panel(
    ck_workspace *space, const ck_quantized *codes, const uint8_t *unit, size_t k) {
  const ck_quantized wide = SPREAD(codes->block, codes->offsets);
  const size_t terms = ck_unit_terms(codes), size = ck_unit_bytes(codes, PANEL);
  const size_t spread = ck_unit_bytes(&wide, PANEL) * terms / QUANT_GROUP;
  uint8_t *all = (uint8_t *)ck_buffer_reserve(&space->packed_b, k / terms * spread / 4), *to = all;
  for (size_t p = 0; p < k; p += terms, unit += size, to += spread) {
#define CALL(form) spread_unit(to, unit, form)
    BY_FORM(codes, CALL);
#undef CALL
  }
  return all;
}

/// The first row of tile `t`; all tiles have about the same height.
INLINE size_t tile_row(size_t m, size_t t) { return m * t / ((m + DOT_ROWS - 1) / DOT_ROWS); }

static void round_rows(const ck_matmul_args *args, float *a, size_t begin, size_t end) {
  const size_t k = args->k, block = args->codes->block, words = ck_int8_words(args);
  for (size_t t = begin; t < end; t++) {
    const size_t first = tile_row(args->m, t), height = tile_row(args->m, t + 1) - first;
    const int8_rows rows = int8_rows_at(a + first * words, height, k, block);
    for (size_t r = 0; r < height; r++)
      int8_row(&rows, r, height, args->a + (first + r) * args->lda, k, args->codes);
  }
}

/// Multiplies tiles [begin, end) of rows with all columns, panel by panel.
static void int8_matmul_job(
    ck_workspace *space, const ck_matmul_args *args, float *a, size_t begin, size_t end) {
  const ck_quantized *codes = args->codes;
  const size_t k = args->k, words = ck_int8_words(args);
  // Bytes of a unit for each of its blocks.
  const size_t bytes = ck_unit_bytes(codes, PANEL) * codes->block / ck_unit_terms(codes);
  const bool spread = codes->bits < 8 && end - begin >= SPREAD_TILES;
  const bool fresh = !args->accumulate && !args->bias;
  int8_function *const *functions = spread ? spread_tiles : int8_tiles;
  for (size_t column = 0; column < args->n; column += PANEL) {
    const size_t width = args->n - column < PANEL ? args->n - column : PANEL;
    const uint8_t *unit = code_unit(codes, k, args->first_column + column, 0);
    // Several tiles of rows share the prefetching of the next panel; a single one prefetches its
    // own.
    const size_t tiles = end - begin;
    int8_fetch fetch = {.bytes = bytes, .step = 64 * tiles};
    fetch.next = unit + (tiles > 1 ? k : GROUPS_AHEAD * QUANT_GROUP) / codes->block * bytes;
    if (spread) unit = spread_panel(space, codes, unit, k);
    float whole[DOT_ROWS * PANEL];
    for (size_t t = begin; t < end; t++) {
      const size_t first = tile_row(args->m, t), height = tile_row(args->m, t + 1) - first;
      float *c = args->c + first * args->ldc + column;
      const int8_rows rows = int8_rows_at(a + first * words, height, k, codes->block);
      fetch.first = 64 * (t - begin);
      if (args->bias) copy_bias(args, c, column, height, width);
      if (width == PANEL) {
        functions[height - 1](codes, rows, unit, k, c, args->ldc, fresh, fetch);
        continue;
      }
      if (!fresh)
        for (size_t r = 0; r < height; r++)
          memcpy(whole + r * PANEL, c + r * args->ldc, width * sizeof(float));
      functions[height - 1](codes, rows, unit, k, whole, PANEL, fresh, fetch);
      for (size_t r = 0; r < height; r++)
        memcpy(c + r * args->ldc, whole + r * PANEL, width * sizeof(float));
    }
  }
}
