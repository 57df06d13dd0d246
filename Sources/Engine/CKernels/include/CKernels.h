#ifndef COMD_CKERNELS_H
#define COMD_CKERNELS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// The C side of the Swift module `Kernels`, its only caller, which documents these functions and
// checks their arguments. All matrices are row-major f32; "ld" is the distance between rows in
// floats.

/// Vector instructions; those of each architecture are slowest first.
typedef enum {
  CK_ISA_PORTABLE = 0,
  CK_ISA_AVX2 = 1,
  CK_ISA_AVX512 = 2,
  CK_ISA_AVX512_VNNI = 3,
  CK_ISA_AVX512_BF16 = 4,
  CK_ISA_AVX512_AMX = 5,
  CK_ISA_NEON = 6,
  CK_ISA_NEON_DOTPROD = 7,
} ck_isa;

/// The best that this processor and its operating system support.
ck_isa ck_isa_best(void);

/// Threads that share the tasks of one call: the caller and `threads - 1` of the pool's own.
/// Calls from several threads on one pool take turns.
typedef struct ck_pool ck_pool;

/// With `pinned` (Linux only) each of the pool's own threads stays on one core: the second that
/// this process may use, the third, and so on. The calling thread is not pinned.
/// Returns NULL when the operating system refuses threads, memory or pinning.
ck_pool *ck_pool_create(int threads, ck_isa isa, bool pinned);
void ck_pool_destroy(ck_pool *pool);

/// Calls `task` once for every index below `count`, on all threads of the pool.
void ck_pool_each(
    ck_pool *pool, size_t count, void (*task)(void *context, size_t index), void *context);

/// Peak multiply-add rates of this thread in FLOP/s, measured on registers for a few milliseconds:
/// f32, bf16 and 8-bit integers.
double ck_fma_rate(ck_isa isa);
double ck_bf16_rate(ck_isa isa);
double ck_int8_rate(ck_isa isa);

/// Terms whose codes are stored together, and terms in a super-block.
enum { QUANT_GROUP = 32, SUPER_BLOCK = 256 };

/// How the blocks' scales and offsets are stored.
typedef enum {
  CK_SCALES_F32,
  CK_SCALES_F16,
  /// An integer −128…127 for each block, times an f16 factor for each SUPER_BLOCK terms.
  CK_SCALES_SUPER_BLOCK,
} ck_scales;

/// The quantised weights W of a matmul with op(B) = Wᵀ: w = scale · code + offset, with one scale
/// and one offset for each `block` terms of a row of W.
typedef struct {
  int bits;        // 8: codes −128…127; 4, 5, 6: 0…2^bits−1, minus 2^(bits−1) without offsets
  size_t block;    // 16 (6 bits only) or 32
  bool offsets;    // without: w = scale · code
  ck_scales scales;
  bool int8;      // A is rounded to 8 bits and integers are multiplied; `bf16` is ignored
  uint8_t *panels; // written by `ck_quantized_place`
} ck_quantized;

/// The integers of a matmul with one scale for each row of A and of W: see w8a8_operands.h.
typedef enum { CK_NO_INTEGERS, CK_W8A8, CK_W8A8_NARROW, CK_W16A16 } ck_integers;

/// C (m, n) = op(A) · op(B), or += with `accumulate`, or + bias.
typedef struct ck_matmul_args {
  size_t m, n, k;
  const float *a;
  const float *b;
  const float *bias;  // (n), initial values of each row's sums; NULL: none. Not with `accumulate`
  float *c;
  size_t lda, ldb, ldc;
  bool transpose_a, transpose_b, accumulate;
  bool bf16;  // A and B are rounded to bf16; bf16_matmul.h defines the order of the sums
  ck_integers integers;  // as `ck_w8a8_place` has written `panels`; `bf16` is then ignored
  // With `integers`: an f32 product that is then added to C, with unpacked sides and A not
  // transposed; NULL: none. It costs no further pass over C.
  const struct ck_matmul_args *update;
  // op(B) as packed by `ck_pack`, used instead of `b`; NULL: not packed.
  const void *panels;
  // Quantised op(B), used instead of `b`; NULL: not quantised.
  const ck_quantized *codes;
  size_t panel_columns, first_column;  // set by ck_matmul
} ck_matmul_args;

void ck_matmul(ck_pool *pool, const ck_matmul_args *args);

/// Bytes that `ck_pack` writes for op(B) of (k, n).
size_t ck_packed_bytes(const ck_pool *pool, size_t n, size_t k, bool bf16);
/// Bytes of `panels` for W (n, k). k is a multiple of QUANT_GROUP, or of SUPER_BLOCK with
/// CK_SCALES_SUPER_BLOCK. The caller fills the memory with zeros first.
size_t ck_quantized_bytes(const ck_pool *pool, const ck_quantized *codes, size_t n, size_t k);

/// A row of W: k codes, one per byte, with k / block scales and offsets. With CK_SCALES_SUPER_BLOCK
/// there are k / SUPER_BLOCK scales and offsets, and k / block steps of each. Values that are
/// stored as f16 must be exact in f16.
typedef struct {
  const uint8_t *codes;
  const float *scales, *offsets;
  const int8_t *scale_steps, *offset_steps;
} ck_quant_row;

/// Writes a row of W into the panels.
void ck_quantized_place(
    const ck_pool *pool, const ck_quantized *codes, size_t k, size_t row,
    const ck_quant_row *values);

/// Dequantises a row of W into k floats.
void ck_quantized_row(
    const ck_pool *pool, const ck_quantized *codes, size_t k, size_t row, float *values);

/// Reads a row of W, k floats, from panels that `ck_pack` wrote for op(B) = Wᵀ (k, n).
void ck_packed_row(
    const ck_pool *pool, size_t n, size_t k, bool bf16, size_t row, const void *panels,
    float *values);

/// Packs op(B), described by n, k, b, ldb, transpose_b and bf16, into panels. Only pools with the
/// same instruction set can read them.
void ck_pack(ck_pool *pool, const ck_matmul_args *args, void *panels);

/// Terms that a W8A8 matmul rotates together.
enum { CK_W8A8_BLOCK = 64 };

/// Bytes of the W8A8 or W16A16 panels of W (n, k). The caller aligns them to 64 bytes and fills
/// them with zeros first.
size_t ck_w8a8_bytes(const ck_pool *pool, size_t n, size_t k, ck_integers integers);

/// Quantizes a row of W into the panels. `values` has room for whole blocks, and is overwritten.
void ck_w8a8_place(
    const ck_pool *pool, void *panels, size_t k, size_t row, float *values, ck_integers integers);

typedef enum {
  CK_ADD,          // out0 += in0
  CK_SUM,          // out0 = in0 + in1
  CK_ADD_SCALED,   // out0 += factor · in0
  CK_SCALE,        // out0 *= factor
  CK_SILU,         // out0 = f(in0), also the three below
  CK_GELU,
  CK_GELU_TANH,
  CK_QUICK_GELU,
  CK_SILU_BACK,    // out0 = in1 · f'(in0), also the three below
  CK_GELU_BACK,
  CK_GELU_TANH_BACK,
  CK_QUICK_GELU_BACK,
  CK_GATED,        // out0 = silu(in0) · in1
  CK_GATED_BACK,   // out0 = in2 · in1 · silu'(in0), out1 = in2 · silu(in0)
  CK_GATED_GELU,   // the same two with gelu_tanh for silu
  CK_GATED_GELU_BACK,
  CK_ROUND,        // out0 = in0 as the nearest bf16
} ck_element_operation;

/// One operation on `count` elements of each array.
typedef struct {
  ck_element_operation operation;
  size_t count;
  float *out0, *out1;
  const float *in0, *in1, *in2;
  float factor;
} ck_elements;

void ck_elements_run(ck_pool *pool, const ck_elements *work);

/// One AdamW step; the factors are those of `adamWReference`.
typedef struct {
  size_t count;
  float *parameters, *first, *second;
  const float *gradients;
  float gradient_scale, one_minus_beta1, one_minus_beta2, beta2, rate;
  float sqrt_beta2_correction, eps, weight_decay_factor;
} ck_adamw;

void ck_adamw_run(ck_pool *pool, const ck_adamw *step);

/// Σ x² in f64, in blocks of 4096 elements whose sums are added in order.
double ck_sum_of_squares(ck_pool *pool, const float *x, size_t count);

typedef enum {
  CK_RMS_NORM,         // out = in0 · r · weight
  CK_LAYER_NORM,       // out = (in0 − mean) · r · weight + bias
  CK_RMS_NORM_BACK,    // out (+)= gradient; in0 = x, in1 = dy; r into `moments`
  CK_LAYER_NORM_BACK,  // the same; mean and r into `moments`
  CK_SCALE_COLUMNS,    // out = in0 · weight
} ck_row_operation;

/// One operation on each of `rows` rows of `columns`.
typedef struct {
  ck_row_operation operation;
  size_t rows, columns;
  float *out;
  const float *in0, *in1;
  const float *weight, *bias;
  float plus;  // RMS norms only: added to each weight
  float eps;
  bool accumulate;
  float *moments;  // set by ck_norm_backward: (rows, 2), mean and r of each row
} ck_rows;

void ck_rows_run(ck_pool *pool, const ck_rows *work);

/// Runs a BACK operation and adds the sums over its rows: d_weight += dy · (x − mean) · r,
/// d_bias += dy. Both may be NULL.
void ck_norm_backward(ck_pool *pool, const ck_rows *work, float *d_weight, float *d_bias);

/// Sums each column over all rows, in row order: sums += dy and products += dy · (x − mean) · r.
/// Both may be NULL; without `moments` the mean is 0 and r is 1.
typedef struct {
  size_t rows, columns;
  float *sums, *products;
  const float *dy, *x;
  const float *moments;
} ck_columns;

void ck_columns_run(ck_pool *pool, const ck_columns *work);

/// The index of each row's largest value: the first of equal ones, 0 if all are NaN.
typedef struct {
  size_t rows, columns;
  const float *x;
  int32_t *places;
} ck_argmax;

void ck_argmax_run(ck_pool *pool, const ck_argmax *work);

/// Rotates pairs of values in each head: (i, i + size/2).
typedef struct {
  size_t rows, heads, size;
  float *x;
  const int32_t *positions;
  const float *cosines, *sines;  // (positions, size / 2)
  bool inverse;
} ck_rotation;

void ck_rotate(ck_pool *pool, const ck_rotation *work);

/// Softmax cross-entropy by rows; gradient may be NULL or `logits`.
typedef struct {
  size_t rows, columns;
  const float *logits;
  float *gradient;
  const int32_t *targets;
  const bool *counted;
  double *losses;  // receives each row's loss; may be NULL
} ck_cross_entropy;

/// The sum of the counted rows' losses, added in row order.
double ck_cross_entropy_run(ck_pool *pool, const ck_cross_entropy *work);

/// Consecutive query rows with the keys and values that they see: all `prefix` rows, then all `own`
/// rows, or with `causal` those up to the query's own position, `first` + its index.
///
/// With `pages` (causal, forward only) the queries are the new rows of a sequence whose keys and
/// values are kept in pages. `own` is then the sequence's length, and `first` its length without
/// the new rows. `own_k` and `own_v` hold only the new rows, (queries, kv_heads · size); they are
/// written into the pages first.
typedef struct {
  const float *q, *prefix_k, *prefix_v, *own_k, *own_v;
  void *const *pages;                           // NULL: none
  float *out, *log_sum_exp;                     // log_sum_exp may be NULL
  const float *d_out;                           // this and the following for the backward pass only
  float *dq, *prefix_dk, *prefix_dv, *own_dk, *own_dv;
  size_t queries, first, prefix, own;
  const int32_t *lookahead;                     // later rows that each query sees too; NULL: none
  void *panels;                                 // set by the calls below
} ck_attention_piece;

typedef struct {
  size_t heads, kv_heads, size;
  float scale;
  bool causal;
  size_t window;  // most keys that a query sees, its own included; 0: no limit. Needs `causal`
  size_t piece_count;
  const ck_attention_piece *pieces;
  // Matrices are rounded to bf16 before they are multiplied, and pages store bf16.
  bool bf16;
  // Positions in a page, a multiple of 16, and where its keys (kv_heads, size, page_rows) and
  // values (kv_heads, page_rows, size) begin, counted in elements. With `bf16`, positions are a
  // multiple of 32, and each head's keys and values are packed as the right side of a bf16 matmul.
  size_t page_rows, page_keys, page_values;
  // Backward: segments that share keys form a group; group g is group_ends[g-1]..<group_ends[g].
  size_t group_count;
  const size_t *group_ends;
} ck_attention;

void ck_attention_forward(ck_pool *pool, const ck_attention *work);
/// The forward pass in 8-bit integers: not causal, without prefixes, pages or `log_sum_exp`, and
/// with one key head for each head.
void ck_int8_attention(ck_pool *pool, const ck_attention *work);
/// Bytes that the keys (or the values) of one key head take as bf16 panels.
size_t ck_bf16_side_bytes(size_t positions, size_t size);
/// Adds to dk and dv, overwrites dq.
void ck_attention_backward(ck_pool *pool, const ck_attention *work);

// See `Checksum`.
enum { ck_checksum_lanes = 64 };
typedef struct {
  size_t count;
  uint32_t state[ck_checksum_lanes];
} ck_checksum;
void ck_checksum_begin(ck_checksum *sum);
void ck_checksum_take(ck_checksum *sum, const float *values, size_t count);
uint64_t ck_checksum_end(const ck_checksum *sum);

/// Stores the upper halves of floats, which are their bf16 bits, little-endian; and converts such
/// halves back to floats.
void ck_bf16_pack(void *to, const float *from, size_t count);
void ck_bf16_unpack(float *to, const void *from, size_t count);

// See `keepFreedMemory`. Does nothing with C libraries other than glibc.
void ck_keep_freed_memory(void);

#endif
