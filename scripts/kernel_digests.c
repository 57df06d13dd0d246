// Prints a digest of each kernel's output for seeded inputs of odd sizes; arm64.sh compares the
// lines of two architectures. The Swift tests check that the results are correct.
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "CKernels.h"

enum { M = 37, N = 53, K = 256, COUNT = 1 << 15 };
static float a[COUNT], b[COUNT], c[COUNT], out[4][COUNT];
static _Alignas(64) uint8_t panels[1 << 20];
static ck_pool *pool;

static uint32_t draw(void) {
  static uint64_t state = 1;
  state = state * 6364136223846793005u + 1442695040888963407u;
  return state >> 32;
}

/// Prints the FNV-1a hash of `out`, and clears it. Zeros or NaNs would agree for no good reason.
static void finish(const char *name, int variant) {
  uint64_t hash = 14695981039346656037u;
  double sum = 0;
  for (size_t i = 0; i < sizeof out; i++) hash = (hash ^ ((uint8_t *)out)[i]) * 1099511628211u;
  for (size_t i = 0; i < 4 * COUNT; i++) sum += fabsf(out[i / COUNT][i % COUNT]);
  if (!isnormal(sum)) {
    fprintf(stderr, "%s %d: the output is zero or not finite\n", name, variant);
    exit(1);
  }
  printf("%s %d %016llx\n", name, variant, (unsigned long long)hash);
  memset(out, 0, sizeof out);
  memset(panels, 0, sizeof panels);
}

/// Stores a double without losing a bit.
static void keep(double value) {
  for (int i = 0; i < 3; i++) value -= out[3][i] = (float)value;
}

static void place_quantized(const ck_quantized *format) {
  for (size_t row = 0; row < N; row++) {
    uint8_t codes[K];
    int8_t steps[K];
    float scales[K];
    for (size_t i = 0; i < K; i++) {
      codes[i] = draw() % (1 << format->bits);
      steps[i] = draw() % 64;
      scales[i] = (draw() % 1024) / 4096.0f;
    }
    ck_quant_row values = {codes, scales, scales + K / 2, steps, steps + K / 2};
    ck_quantized_place(pool, format, K, row, &values);
  }
}

static void matmuls(size_t m) {
  const ck_matmul_args base = {
      .m = m, .n = N, .k = K, .a = a, .b = b, .bias = c, .c = out[0],
      .lda = K, .ldb = K, .ldc = N, .transpose_b = true};
  for (int variant = 0; variant < 16; variant++) {
    ck_matmul_args args = base;
    args.k = K - 5;
    args.bf16 = variant & 1;
    if (variant & 2) args.transpose_a = true, args.lda = m;
    if (variant & 4) args.transpose_b = false, args.ldb = N;
    if (variant & 8) ck_pack(pool, &args, panels), args.panels = panels;
    ck_matmul(pool, &args);
    finish("matmul", variant);
  }
  const ck_quantized formats[] = {
      {8, 32, false, CK_SCALES_F32},        {4, 32, false, CK_SCALES_F16},
      {5, 32, true, CK_SCALES_F16},         {4, 32, true, CK_SCALES_SUPER_BLOCK},
      {6, 16, false, CK_SCALES_SUPER_BLOCK}};
  for (int variant = 0; variant < 15; variant++) {
    ck_quantized format = formats[variant / 3];
    format.int8 = variant % 3 == 2, format.panels = panels;
    place_quantized(&format);
    ck_matmul_args args = base;
    args.bf16 = variant % 3 == 1, args.codes = &format;
    ck_matmul(pool, &args);
    finish("quantized matmul", variant);
  }
  float scratch[K];
  for (size_t row = 0; row < N; row++)
    ck_w8a8_place(pool, panels, K, row, memcpy(scratch, b + row * K, sizeof scratch));
  ck_matmul_args args = base;
  args.w8a8 = true, args.panels = panels;
  ck_matmul(pool, &args);
  finish("w8a8 matmul", 0);
}

static void attention(void) {
  static float log_sum_exp[COUNT];
  const ck_attention_piece inputs = {
      .q = a, .own_k = b, .own_v = c, .out = out[0], .queries = N, .own = N};
  ck_attention work = {
      .heads = 4, .kv_heads = 4, .size = 64, .scale = 0.03f, .piece_count = 1, .pieces = &inputs};
  ck_int8_attention(pool, &work);
  finish("int8 attention", 0);
  for (int variant = 0; variant < 6; variant++) {
    ck_attention_piece piece = inputs;
    piece.log_sum_exp = log_sum_exp, piece.d_out = a + 1;
    piece.dq = out[1], piece.own_dk = out[2], piece.own_dv = out[3];
    work.pieces = &piece, work.kv_heads = 2, work.group_count = 1, work.group_ends = (size_t[]){1};
    work.bf16 = variant & 1, work.causal = variant >= 2, work.window = variant >= 4 ? 9 : 0;
    ck_attention_forward(pool, &work);
    ck_attention_backward(pool, &work);
    finish("attention", variant);
    if (!work.causal) continue;
    piece = inputs, piece.pages = (void *[]){panels};
    work.page_rows = 64, work.page_values = COUNT;
    ck_attention_forward(pool, &work);
    finish("paged attention", variant);
  }
}

static void rows_and_elements(void) {
  for (int operation = CK_ADD; operation <= CK_ROUND; operation++) {
    memcpy(out[0], c, sizeof c);
    ck_elements_run(pool, &(ck_elements){operation, COUNT - 3, out[0], out[1], a, b, c, 0.3f});
    finish("elementwise", operation);
  }
  for (int operation = CK_RMS_NORM; operation <= CK_SCALE_COLUMNS; operation++) {
    ck_rows work = {operation, M, K - 5, out[0], a, b, c, c + K, .eps = 1e-5f};
    if (operation == CK_RMS_NORM_BACK || operation == CK_LAYER_NORM_BACK)
      ck_norm_backward(pool, &work, out[1], out[2]);
    else
      ck_rows_run(pool, &work);
    finish("norm", operation);
  }
  int32_t places[M];
  bool counted[M];
  memset(counted, true, sizeof counted);
  ck_argmax_run(pool, &(ck_argmax){M, K - 5, b, places});
  keep(ck_cross_entropy_run(pool, &(ck_cross_entropy){M, K - 5, a, out[0], places, counted}));
  finish("argmax and cross-entropy", 0);
  for (int variant = 0; variant < 4; variant++) {
    memcpy(out[0], a, sizeof a);
    ck_rotate(pool, &(ck_rotation){M, 3, 40, out[0], places, b, c, variant & 1, variant & 2});
    finish("rope", variant);
  }
}

static void optimizers(void) {
  for (int step = 0; step < 3; step++)
    ck_adamw_run(pool, &(ck_adamw){
        COUNT - 3, out[0], out[1], out[2], a + step, 0.7f, 0.1f, 0.001f, 0.999f, 0.01f, 0.3f,
        1e-8f, 0.99f});
  finish("adamw", 0);
  keep(ck_sum_of_squares(pool, a, COUNT - 3));
  finish("sum of squares", 0);
  ck_checksum sum;
  ck_checksum_begin(&sum);
  ck_checksum_take(&sum, a, COUNT - 3);
  printf("checksum %016llx\n", (unsigned long long)ck_checksum_end(&sum));
}

int main(void) {
  pool = ck_pool_create(2, ck_isa_best(), false);
  if (pool == NULL) return 1;
  for (size_t i = 0; i < COUNT; i++) {
    a[i] = (int32_t)draw() * 0x1p-28f;
    b[i] = (int32_t)draw() * 0x1p-30f;
    c[i] = (int32_t)draw() * 0x1p-31f;
  }
  // Processors differ in how they flush subnormal numbers.
  for (size_t i = 2 * K; i < 3 * K; i++) a[i] *= 0x1p-128f;
  for (size_t i = 0; i < N; i += 2) c[i] = 0;
  matmuls(1);
  matmuls(M);
  attention();
  rows_and_elements();
  optimizers();
  ck_pool_destroy(pool);
}
