// All kernels of one instruction set. The including file defines:
//   SET           the name of the kernel table
//   WIDTH         floats in a register
//   TILE_ROWS     rows of the register tile of a matmul, which is two registers wide
//   WIDE_ROWS     up to this many rows the tile is four registers wide, to hide latency
//   NEON          only on arm64, where a multiplication can take one operand from a lane
//   DOT_BF16      only if VDPBF16PS is to be used
//   MATRIX_TILES  only if the processor has tile registers
#include "vector.h"

#include "elements.h"
#include "rows.h"
#include "tiles.h"

#include "quantized.h"
#include "bf16.h"

#if defined(MATRIX_TILES)
#include "amx.h"
#endif

#include "f32_matmul.h"

#include "bf16_matmul.h"

#include "bf16_quantized.h"

#include "int8_dot.h"
#include "int8_matmul.h"

#include "w16a16.h"
#include "w8a8_operands.h"

#include "w8a8_matmul.h"

#include "attention.h"
#include "int8_attention.h"

#include "peak_rate.h"

const ck_kernels SET(ck_kernels) = {
    .matmul = matmul,
    .round_rows = round_rows,
    .dots = int8_matmul_job,
    .int8_rows = DOT_ROWS,
    .w8a8_rows = w8a8_rows,
    .w8a8_column = w8a8_column,
    .w8a8_matmul = w8a8_matmul_job,
    .w8a8_strip = W8A8_ROWS,
    .w8a8_spills = W8A8_SPILLS,
    .bf16_rows = bf16_rows,
    .bf16_panels = bf16_panels,
    .bf16_matmul_job = bf16_matmul_job,
    .bf16_code_panels = bf16_code_panels,
    .bf16_strip = BF16_ROWS,
    .bf16_bytes = BF16_BYTES,
    .bf16_chained = BF16_CHAINED,
    .pack = pack_panels,
    .panel = PANEL,
    .depth = DEPTH,
    .elements = elements,
    .adamw = adamw,
    .squares = squares,
    .rows = rows,
    .columns = columns,
    .rotate = rotate,
    .argmax = argmax,
    .cross_entropy = cross_entropy,
    .attention = attention,
    .pack_bf16_sides = pack_bf16_sides,
    .into_pages = into_pages,
    .attention_back = attention_back,
    .pack_int8_head = pack_int8_head,
    .int8_attention = int8_attention,
    .fma_rate = fma_rate,
    .bf16_rate = bf16_rate,
    .int8_rate = int8_rate,
};
