#ifndef COMD_CKERNELS_INTERNAL_H
#define COMD_CKERNELS_INTERNAL_H

#include <math.h>
#include <string.h>
#include <time.h>

#include "CKernels.h"

/// Memory of one thread, grown on demand and kept.
typedef struct {
  float *data;
  size_t count;
} ck_buffer;

/// Returns at least `count` uninitialised floats, aligned to 64 bytes. Stops the process when
/// memory is out, as Swift's own allocations do.
float *ck_buffer_reserve(ck_buffer *buffer, size_t count);

typedef struct {
  ck_buffer packed_a, packed_b, scores, tiles;
} ck_workspace;

enum {
  /// bf16 matmul: terms in a group, and columns in a panel.
  CK_BF16_GROUP = 32,
  CK_BF16_PANEL = 16,
};

/// `k` rounded up to whole groups, the length of a packed row in a bf16 matmul.
static inline size_t ck_bf16_terms(size_t k) {
  return (k + CK_BF16_GROUP - 1) / CK_BF16_GROUP * CK_BF16_GROUP;
}

/// Where a term is among a column's packed terms: in pair `slot / 2`, in its upper half if `slot`
/// is odd. Pairs are neighbours, or with `chained` the terms (2, 0), (3, 1), (6, 4), …
static inline size_t ck_bf16_slot(size_t term, bool chained) {
  return chained ? term / 4 * 4 + term % 2 * 2 + !(term & 2) : term;
}

/// `k` rounded up to whole blocks, the length of a quantized row in a W8A8 matmul.
static inline size_t ck_w8a8_terms(size_t k) {
  return (k + CK_W8A8_BLOCK - 1) / CK_W8A8_BLOCK * CK_W8A8_BLOCK;
}

/// Bytes of the codes of `k` terms, in whole blocks.
static inline size_t ck_code_bytes(size_t k, ck_integers integers) {
  return ck_w8a8_terms(integers == CK_W16A16 ? 2 * k : k);
}

/// Bytes of a quantized row of A, with its header.
static inline size_t ck_w8a8_row_bytes(const ck_matmul_args *args) {
  return CK_W8A8_BLOCK + ck_code_bytes(args->k, args->integers);
}

/// An activation that is multiplied apart from its row: see w8a8_operands.h.
typedef struct {
  /// Its quad of terms, of which the other three are 0.
  int32_t codes;
  /// The index of that quad.
  uint32_t quad;
} ck_w8a8_spill;

/// Multiplies strips [strip, strips_end) of op(A), packed by `bf16_rows`, with panels
/// [panel, panels_end) of op(B), packed by `bf16_panels`.
typedef struct {
  const ck_matmul_args *args;
  const void *strips, *panels;
  size_t strip, strips_end, panel, panels_end;
  // Packed terms on each side, in whole groups, and the first of them to be multiplied.
  size_t strip_terms, strip_term, panel_terms, panel_term;
} ck_bf16_matmul_args;

/// The kernels of one instruction set. All work on [begin, end) of what the argument describes.
typedef struct {
  void (*matmul)(ck_workspace *space, const ck_matmul_args *args);
  /// With `codes->int8`: rounds the row tiles [begin, end) of A to 8 bits, into `a` with
  /// `ck_int8_words` for each row.
  void (*round_rows)(const ck_matmul_args *args, float *a, size_t begin, size_t end);
  /// Multiplies those row tiles, read from `a`.
  void (*dots)(
      ck_workspace *space, const ck_matmul_args *args, float *a, size_t begin, size_t end);
  size_t int8_rows;      // most rows in such a tile
  /// W8A8 matmul (see w8a8_matmul.h): quantizes rows of A, quantizes a row of W, multiplies them.
  void (*w8a8_rows)(
      ck_workspace *space, const ck_matmul_args *args, void *strips, size_t begin, size_t end);
  void (*w8a8_column)(void *panels, size_t k, size_t column, float *values, ck_integers integers);
  void (*w8a8_matmul)(
      ck_workspace *space, const ck_matmul_args *args, void *strips, size_t begin, size_t end);
  size_t w8a8_strip;  // rows of a strip
  bool w8a8_spills;   // whether a row needs room to spill half of its terms
  /// bf16 matmul (see bf16_matmul.h): packs strips of A, packs panels of B, multiplies them.
  void (*bf16_rows)(const ck_matmul_args *args, void *strips, size_t begin, size_t end);
  void (*bf16_panels)(const ck_matmul_args *args, void *panels, size_t begin, size_t end);
  void (*bf16_matmul_job)(const ck_bf16_matmul_args *work);
  size_t bf16_strip, bf16_bytes;  // rows of a strip, and bytes of each of its elements
  bool bf16_chained;              // for `ck_bf16_slot`
  /// Dequantises weights into bf16 panels.
  void (*bf16_code_panels)(const ck_matmul_args *args, void *panels);
  /// Packs the terms [begin, end) of op(B) as floats. Both are multiples of `ck_even_depth`, except
  /// that the last `end` is k.
  void (*pack)(const ck_matmul_args *args, void *panels, size_t begin, size_t end);
  size_t panel, depth;  // columns of a packed panel, and the most terms it has
  void (*elements)(const ck_elements *work, size_t begin, size_t end);
  void (*adamw)(const ck_adamw *step, size_t begin, size_t end);
  double (*squares)(const float *x, size_t count);
  void (*rows)(const ck_rows *work, size_t begin, size_t end);
  void (*columns)(const ck_columns *work, size_t begin, size_t end);
  void (*rotate)(const ck_rotation *work, size_t begin, size_t end);
  void (*argmax)(const ck_argmax *work, size_t begin, size_t end);
  double (*cross_entropy)(const ck_cross_entropy *work, size_t row);
  void (*attention)(
      ck_workspace *space, const ck_attention *work, const ck_attention_piece *piece,
      size_t kv_head, size_t begin, size_t end);
  /// With `bf16`, called first: packs one key head for `attention` and `attention_back`.
  void (*pack_bf16_sides)(
      ck_workspace *space, const ck_attention *work, const ck_attention_piece *piece,
      size_t kv_head);
  void (*into_pages)(
      const ck_attention *work, const ck_attention_piece *piece, size_t kv_head);
  void (*attention_back)(
      ck_workspace *space, const ck_attention *work, const ck_attention_piece *piece,
      size_t kv_head, size_t begin, size_t end);
  /// Integer attention (see int8_attention.h): quantizes a head; attends with `panel` queries.
  void (*pack_int8_head)(
      ck_workspace *space, const ck_attention *work, const ck_attention_piece *piece, size_t head);
  void (*int8_attention)(
      ck_workspace *space, const ck_attention *work, const ck_attention_piece *piece, size_t head,
      size_t first);
  double (*fma_rate)(void);
  double (*bf16_rate)(void);
  double (*int8_rate)(void);
} ck_kernels;

extern const ck_kernels ck_kernels_portable;
#if defined(__x86_64__)
extern const ck_kernels ck_kernels_avx2;
extern const ck_kernels ck_kernels_avx512;
extern const ck_kernels ck_kernels_avx512vnni;
extern const ck_kernels ck_kernels_avx512bf16;
extern const ck_kernels ck_kernels_avx512amx;
#elif defined(__aarch64__)
extern const ck_kernels ck_kernels_neon;
extern const ck_kernels ck_kernels_neon_dotprod;
#endif

const ck_kernels *ck_kernels_for(ck_isa isa);

/// A sum of `k` terms is computed in blocks of this many terms; the last may have fewer. Blocks are
/// whole groups of codes and about equal, as each costs a pass over C.
static inline size_t ck_even_depth(size_t k, size_t most) {
  const size_t blocks = (k + most - 1) / most;
  if (blocks < 2) return most;
  const size_t depth = (k + blocks - 1) / blocks;
  return (depth + QUANT_GROUP - 1) / QUANT_GROUP * QUANT_GROUP;
}

/// How many matrices are packed for each key head: its keys and its values; for the backward pass
/// also the keys in a second layout.
static inline size_t ck_bf16_matrices(const ck_attention_piece *piece) {
  return piece->d_out ? 3 : 2;
}

/// Bytes of one of these matrices, for a segment without pages.
static inline size_t ck_bf16_piece_bytes(
    const ck_attention *work, const ck_attention_piece *piece) {
  return ck_bf16_side_bytes(piece->prefix + piece->own, work->size);
}

/// Bytes of one head's quantized keys and values, with their scales.
static inline size_t ck_int8_head_bytes(const ck_attention *work, const ck_attention_piece *piece) {
  const size_t keys = ck_w8a8_terms(piece->own), terms = ck_w8a8_terms(work->size);
  return keys * (2 * terms + 8) + 4 * terms;
}

/// 32-bit words of a row of A that is rounded to 8 bits: a scale for each SUPER_BLOCK terms, a sum
/// for each block, and the terms.
static inline size_t ck_int8_words(const ck_matmul_args *args) {
  const size_t k = args->k;
  return (k + SUPER_BLOCK - 1) / SUPER_BLOCK + k / args->codes->block + k / 4;
}

/// Query rows of one attention task. With all heads that share a key head they make about 64 rows
/// of scores.
static inline size_t ck_attention_tile(const ck_attention *work) {
  const size_t group = work->heads / work->kv_heads;
  return group >= 64 ? 1 : 64 / group;
}

// Quantised panels consist of units of QUANT_GROUP terms, or of SUPER_BLOCK terms with
// CK_SCALES_SUPER_BLOCK. A unit begins with a head: with CK_SCALES_SUPER_BLOCK the f16 factors of
// the scales, then those of the offsets; then for each block its scales and its offsets.
//
// The codes follow, four terms (a "quad") of each column side by side. An 8-bit code is a byte. Of
// shorter codes the lower four bits come first, in low nibbles for the first half of the columns
// and in high nibbles for the second. Each further bit has a plane, whose bits are in the order of
// the bytes of 8-bit codes.

static inline size_t ck_unit_terms(const ck_quantized *codes) {
  return codes->scales == CK_SCALES_SUPER_BLOCK ? SUPER_BLOCK : QUANT_GROUP;
}

/// Bytes of one block's scales, offsets not counted.
static inline size_t ck_scales_bytes(const ck_quantized *codes, size_t panel) {
  return codes->scales == CK_SCALES_F32 ? 4 * panel
         : codes->scales == CK_SCALES_F16 ? 2 * panel : panel;
}

/// Byte offset in a unit of a block's scales (which = 0) or offsets (1).
static inline size_t ck_scales_place(
    const ck_quantized *codes, size_t panel, size_t block, size_t which) {
  const size_t arrays = codes->offsets ? 2 : 1;
  const size_t nests = codes->scales == CK_SCALES_SUPER_BLOCK ? arrays * 2 * panel : 0;
  return nests + (block * arrays + which) * ck_scales_bytes(codes, panel);
}

static inline size_t ck_unit_head(const ck_quantized *codes, size_t panel) {
  return ck_scales_place(codes, panel, ck_unit_terms(codes) / codes->block, 0);
}

static inline size_t ck_unit_bytes(const ck_quantized *codes, size_t panel) {
  return ck_unit_head(codes, panel) + ck_unit_terms(codes) * panel / 8 * (size_t)codes->bits;
}

/// Byte offset of the unit that holds `term` of `column`.
static inline size_t ck_unit_place(
    const ck_quantized *codes, size_t panel, size_t k, size_t column, size_t term) {
  const size_t terms = ck_unit_terms(codes);
  return (column / panel * (k / terms) + term / terms) * ck_unit_bytes(codes, panel);
}

typedef void ck_task(void *context, size_t index, ck_workspace *space);

/// Runs `task` for 0..<count, each index once, on the threads of the pool; any thread, any order.
void ck_pool_run(ck_pool *pool, size_t count, ck_task *task, void *context);
/// Locks the pool for several runs in a row, and returns memory for them: `floats` uninitialised
/// floats, aligned to 64 bytes. `ck_pool_run_locked` runs a task, `ck_pool_unlock` unlocks the
/// pool.
float *ck_pool_lock(ck_pool *pool, size_t floats);
void ck_pool_run_locked(ck_pool *pool, size_t count, ck_task *task, void *context);
void ck_pool_unlock(ck_pool *pool);
const ck_kernels *ck_pool_kernels(const ck_pool *pool);
int ck_pool_threads(const ck_pool *pool);

/// Natural logarithm of a positive normal number; unlike libm's, bit-identical on every platform.
double ck_log(double x);

#endif
