// Splits a bf16 matmul into tasks: all threads pack both matrices, then multiply. The larger matrix
// is packed one block at a time, so that packed data is still in the cache when it is read.
#include "tasks.h"

enum {
  /// Most bytes that are packed at a time: of the larger matrix for each thread, of the smaller one
  /// in total.
  BF16_BLOCK = 1 << 20,
  BF16_WHOLE = 1 << 26,
  /// The fewest rows in a task: it reads each of its panels once for all of them.
  TASK_ROWS = 96,
  /// Bytes of dequantised panels at a time: NEAR_FEW for up to FEW_ROWS rows, else NEAR_MANY.
  FEW_ROWS = 64,
  NEAR_FEW = 1 << 16,
  NEAR_MANY = 1 << 19,
};

typedef struct {
  const ck_kernels *kernels;
  ck_matmul_args block;
  uint8_t *strips, *packed;
  const uint8_t *panels;                     // `packed`, or what `ck_pack` wrote
  ck_partition strip_packing, panel_packing;       // no tasks: already packed
  ck_partition strip_parts, panel_parts;
} bf16_tasks;

static void bf16_pack_task(void *context, size_t index, ck_workspace *space) {
  (void)space;
  const bf16_tasks *tasks = context;
  const ck_partition *cut = &tasks->strip_packing;
  const bool rows = index < cut->tasks;
  if (!rows) {
    index -= cut->tasks;
    cut = &tasks->panel_packing;
  }
  const size_t begin = index * cut->part, end = smaller(begin + cut->part, cut->count);
  if (rows)
    tasks->kernels->bf16_rows(&tasks->block, tasks->strips, begin, end);
  else
    tasks->kernels->bf16_panels(&tasks->block, tasks->packed, begin, end);
}

static void bf16_task(void *context, size_t index, ck_workspace *space) {
  (void)space;
  const bf16_tasks *tasks = context;
  const ck_partition *strips = &tasks->strip_parts, *panels = &tasks->panel_parts;
  const size_t strip = index % strips->tasks * strips->part;
  const size_t panel = index / strips->tasks * panels->part;
  const size_t terms = ck_bf16_terms(tasks->block.k);
  const ck_bf16_matmul_args work = {
      .args = &tasks->block, .strips = tasks->strips, .panels = tasks->panels,
      .strip_terms = terms, .panel_terms = terms,
      .strip = strip, .strips_end = smaller(strip + strips->part, strips->count),
      .panel = panel, .panels_end = smaller(panel + panels->part, panels->count)};
  tasks->kernels->bf16_matmul_job(&work);
}

/// The blocks of a bf16 matmul and their order.
typedef struct {
  size_t rows, columns;          // of a block
  size_t row_bytes, panel_bytes; // of a packed row, of a packed panel
  bool rows_within;              // for each column block all row blocks; else the other way round
} bf16_plan;

static bf16_plan plan_bf16(const ck_pool *pool, const ck_matmul_args *args) {
  const ck_kernels *kernels = ck_pool_kernels(pool);
  const size_t terms = ck_bf16_terms(args->k), panel = CK_BF16_PANEL;
  const size_t block = BF16_BLOCK * (size_t)ck_pool_threads(pool);
  bf16_plan plan = {
      .row_bytes = terms * kernels->bf16_bytes, .panel_bytes = terms * panel * 2};
  const size_t a = args->m * plan.row_bytes;
  const size_t b = bf16_columns(args->n) / panel * plan.panel_bytes;
  plan.rows_within = args->panels || a > b;
  const size_t a_most = plan.rows_within ? block : BF16_WHOLE;
  const size_t b_most = plan.rows_within ? BF16_WHOLE : block;
  // A block has a multiple of 32 strips, unless it has all rows.
  const size_t unit = 32 * kernels->bf16_strip;
  plan.rows = larger(a_most / plan.row_bytes / unit, 1) * unit;
  if (a <= a_most) plan.rows = args->m;
  plan.columns = larger(b_most / plan.panel_bytes / 2, 1) * 2 * panel;
  if (args->panels || b <= b_most) plan.columns = args->n;
  return plan;
}

/// Packs the parts of a block that are not packed yet, then multiplies.
static void run_bf16(
    ck_pool *pool, bf16_tasks *tasks, const bf16_plan *plan, bool new_rows, bool new_columns) {
  const ck_kernels *kernels = tasks->kernels;
  const ck_matmul_args *block = &tasks->block;
  const size_t strips = (block->m + kernels->bf16_strip - 1) / kernels->bf16_strip;
  const size_t panels = bf16_columns(block->n) / CK_BF16_PANEL;
  const bool alone = run_single_threaded(pool, block);
  const size_t wanted = alone ? 1 : 4 * (size_t)ck_pool_threads(pool);
  const ck_partition none = {0};
  tasks->strip_packing = new_rows ? parts(strips, wanted, 1) : none;
  tasks->panel_packing = new_columns && !block->panels ? parts(panels, wanted, 1) : none;
  tasks->panels = block->panels ? (const uint8_t *)block->panels +
                                      block->first_column / CK_BF16_PANEL * plan->panel_bytes
                                : tasks->packed;
  tasks->strip_parts = parts(strips, smaller(wanted, larger(block->m / TASK_ROWS, 1)), 2);
  tasks->panel_parts = parts(panels, larger(wanted / tasks->strip_parts.tasks, 1), 2);
  ck_pool_run_locked(
      pool, tasks->strip_packing.tasks + tasks->panel_packing.tasks, bf16_pack_task, tasks);
  ck_pool_run_locked(pool, tasks->strip_parts.tasks * tasks->panel_parts.tasks, bf16_task, tasks);
}

/// A matmul with quantised weights: each task dequantises some columns and multiplies them.
typedef struct {
  const ck_kernels *kernels;
  const ck_matmul_args *args;
  void *strips;
  ck_partition strip_packing, columns;
  size_t together;  // columns that are dequantised at a time
} code_tasks;

static void code_pack_task(void *context, size_t index, ck_workspace *space) {
  (void)space;
  const code_tasks *tasks = context;
  const ck_partition *cut = &tasks->strip_packing;
  const size_t begin = index * cut->part;
  tasks->kernels->bf16_rows(
      tasks->args, tasks->strips, begin, smaller(begin + cut->part, cut->count));
}

static void code_task(void *context, size_t index, ck_workspace *space) {
  const code_tasks *tasks = context;
  const ck_matmul_args *args = tasks->args;
  const size_t begin = index * tasks->columns.part, terms = args->k;
  const size_t end = smaller(begin + tasks->columns.part, args->n);
  // Quantised panels are converted whole and may be wider than the columns.
  const size_t most = tasks->together + tasks->kernels->panel;
  float *panels = ck_buffer_reserve(&space->packed_b, most * terms / 2);
  for (size_t column = begin; column < end; column += tasks->together) {
    const size_t columns = smaller(tasks->together, end - column);
    const ck_matmul_args part = piece(args, 0, args->m, column, columns);
    tasks->kernels->bf16_code_panels(&part, panels);
    const ck_bf16_matmul_args work = {
        .args = &part, .strips = tasks->strips, .strips_end = tasks->strip_packing.count,
        .panels = panels, .panels_end = bf16_columns(columns) / CK_BF16_PANEL,
        .strip_terms = terms, .panel_terms = terms};
    tasks->kernels->bf16_matmul_job(&work);
  }
}

static void code_matmul(ck_pool *pool, const ck_matmul_args *args) {
  const ck_kernels *kernels = ck_pool_kernels(pool);
  const size_t strips = (args->m + kernels->bf16_strip - 1) / kernels->bf16_strip;
  const size_t unit = larger(kernels->panel, 2 * CK_BF16_PANEL);
  const bool alone = run_single_threaded(pool, args);
  const size_t wanted = alone ? 1 : 8 * (size_t)ck_pool_threads(pool);
  // For a few rows, few columns at a time, so that dequantised weights stay close in the cache. For
  // many rows, more columns, so that C is written in long rows.
  const size_t near = (args->m <= FEW_ROWS ? NEAR_FEW : NEAR_MANY) / (args->k * 2);
  code_tasks tasks = {
      .kernels = kernels, .args = args,
      .strip_packing = parts(strips, wanted, 1),
      .columns = parts(args->n, smaller(wanted, larger(args->n / unit, 1)), unit),
      .together = larger(near / unit, 1) * unit};
  const size_t bytes = strips * kernels->bf16_strip * args->k * kernels->bf16_bytes;
  tasks.strips = ck_pool_lock(pool, bytes / sizeof(float));
  ck_pool_run_locked(pool, tasks.strip_packing.tasks, code_pack_task, &tasks);
  ck_pool_run_locked(pool, tasks.columns.tasks, code_task, &tasks);
  ck_pool_unlock(pool);
}

void ck_bf16_matmul(ck_pool *pool, const ck_matmul_args *args) {
  if (args->codes) {
    code_matmul(pool, args);
    return;
  }
  const ck_kernels *kernels = ck_pool_kernels(pool);
  const bf16_plan plan = plan_bf16(pool, args);
  bf16_tasks tasks = {.kernels = kernels};
  const size_t strip = kernels->bf16_strip, panel = CK_BF16_PANEL;
  const size_t a = (smaller(plan.rows, args->m) + strip - 1) / strip * strip * plan.row_bytes;
  const size_t columns = bf16_columns(smaller(plan.columns, args->n));
  const size_t b = args->panels ? 0 : columns / panel * plan.panel_bytes;
  const size_t start = (a + 63) / 64 * 64;
  tasks.strips = (uint8_t *)ck_pool_lock(pool, (start + b + 3) / 4);
  tasks.packed = tasks.strips + start;
  const size_t row_blocks = (args->m + plan.rows - 1) / plan.rows;
  const size_t column_blocks = (args->n + plan.columns - 1) / plan.columns;
  size_t last_row = SIZE_MAX, last_column = SIZE_MAX;
  for (size_t i = 0; i < row_blocks * column_blocks; i++) {
    const size_t row = plan.rows * (plan.rows_within ? i % row_blocks : i / column_blocks);
    const size_t column = plan.columns * (plan.rows_within ? i / row_blocks : i % column_blocks);
    tasks.block = piece(
        args, row, smaller(plan.rows, args->m - row), column,
        smaller(plan.columns, args->n - column));
    run_bf16(pool, &tasks, &plan, row != last_row, column != last_column);
    last_row = row;
    last_column = column;
  }
  ck_pool_unlock(pool);
}
