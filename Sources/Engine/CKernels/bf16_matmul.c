// Splits a bf16 matmul into tasks. All threads pack the smaller matrix together. The larger one is
// divided among the tasks: each packs its part, which is thus still in its core's cache when read.
#include "tasks.h"

enum {
  /// Most terms that are packed at a time. It bounds the memory, also for a sum over a vocabulary.
  PASS_TERMS = 4096,
  /// Rows or columns that a task packs. It reads all of the other matrix once for them.
  TASK_ROWS = 144,
  TASK_COLUMNS = 128,
  /// Rows of a shared A that are multiplied at a time, so that they stay in the L2 cache.
  PASS_ROWS = 192,
  /// Bytes of dequantised panels at a time: NEAR_FEW for up to FEW_ROWS rows, else NEAR_MANY.
  FEW_ROWS = 64,
  NEAR_FEW = 1 << 16,
  NEAR_MANY = 1 << 19,
};

typedef struct {
  const ck_kernels *kernels;
  ck_matmul_args args;
  bool by_rows;  // A is divided and B is shared; else the other way round
  void *shared;
  ck_partition packing;  // strips or panels of the shared matrix
  // Rows or columns of the divided matrix. The last tasks are small, so threads finish together.
  ck_partition large, small;
  ck_partition across;  // strips or panels of the shared matrix, if there are too few tasks
} bf16_tasks;

static size_t strip_count(const ck_kernels *kernels, size_t rows) {
  return (rows + kernels->bf16_strip - 1) / kernels->bf16_strip;
}

static size_t panel_count(size_t columns) { return bf16_columns(columns) / CK_BF16_PANEL; }

static size_t strips_bytes(const ck_kernels *kernels, size_t rows, size_t k) {
  return strip_count(kernels, rows) * kernels->bf16_strip * ck_bf16_terms(k) * kernels->bf16_bytes;
}

static size_t panels_bytes(size_t columns, size_t k) {
  return bf16_columns(columns) * ck_bf16_terms(k) * sizeof(uint16_t);
}

static void pack_shared_task(void *context, size_t index, ck_workspace *space) {
  (void)space;
  const bf16_tasks *tasks = context;
  const size_t begin = index * tasks->packing.part;
  const size_t end = smaller(begin + tasks->packing.part, tasks->packing.count);
  if (tasks->by_rows)
    tasks->kernels->bf16_panels(&tasks->args, tasks->shared, begin, end);
  else
    tasks->kernels->bf16_rows(&tasks->args, tasks->shared, begin, end);
}

static void bf16_task(void *context, size_t index, ck_workspace *space) {
  const bf16_tasks *tasks = context;
  const ck_kernels *kernels = tasks->kernels;
  const ck_matmul_args *all = &tasks->args;
  const size_t first = index % tasks->across.tasks * tasks->across.part;
  const size_t last = smaller(first + tasks->across.part, tasks->across.count);
  index /= tasks->across.tasks;
  const bool large = index < tasks->large.tasks;
  const ck_partition *cut = large ? &tasks->large : &tasks->small;
  const size_t offset = (large ? index : index - tasks->large.tasks) * cut->part;
  const size_t begin = (large ? 0 : tasks->large.count) + offset;
  const size_t size = smaller(cut->part, cut->count - offset), terms = ck_bf16_terms(all->k);
  const ck_matmul_args part =
      tasks->by_rows ? piece(all, begin, size, 0, all->n) : piece(all, 0, all->m, begin, size);
  ck_bf16_matmul_args work = {
      .args = &part, .strips = tasks->shared, .panels = tasks->shared,
      .strips_end = strip_count(kernels, part.m), .panels_end = panel_count(part.n),
      .strip_terms = terms, .panel_terms = terms};
  if (part.panels)
    work.panels = (const uint8_t *)part.panels + panels_bytes(part.first_column, part.k);
  if (tasks->by_rows) {
    void *own = ck_buffer_reserve(&space->packed_a, strips_bytes(kernels, size, part.k) / 4);
    kernels->bf16_rows(&part, own, 0, work.strips_end);
    work.strips = own, work.panel = first, work.panels_end = last;
    kernels->bf16_matmul_job(&work);
    return;
  }
  if (!part.panels) {
    void *own = ck_buffer_reserve(&space->packed_b, panels_bytes(size, part.k) / 4);
    kernels->bf16_panels(&part, own, 0, work.panels_end);
    work.panels = own;
  }
  const size_t rows = (last - first) * kernels->bf16_strip;
  const size_t step = parts(last - first, (rows + PASS_ROWS - 1) / PASS_ROWS, 2).part;
  for (work.strip = first; work.strip < last; work.strip += step) {
    work.strips_end = smaller(work.strip + step, last);
    kernels->bf16_matmul_job(&work);
  }
}

static void run_bf16(ck_pool *pool, const ck_matmul_args args) {
  const ck_kernels *kernels = ck_pool_kernels(pool);
  const size_t a = strips_bytes(kernels, args.m, args.k), b = panels_bytes(args.n, args.k);
  const size_t threads = run_single_threaded(pool, &args) ? 1 : (size_t)ck_pool_threads(pool);
  const bool by_rows = args.panels ? args.m >= 2 * TASK_ROWS * threads : a > b;
  const size_t count = by_rows ? args.m : args.n;
  const size_t others = by_rows ? panel_count(args.n) : strip_count(kernels, args.m);
  const size_t unit = 2 * (by_rows ? kernels->bf16_strip : CK_BF16_PANEL);
  // Columns that are packed in advance need no room in the cache.
  size_t most =
      by_rows ? TASK_ROWS : larger(TASK_COLUMNS, args.panels ? count / (4 * threads) : 0);
  if (threads < (size_t)ck_pool_threads(pool)) most = count;
  const size_t body = threads == 1 ? count : (count - smaller(count, threads * most)) / unit * unit;
  bf16_tasks tasks = {.kernels = kernels, .args = args, .by_rows = by_rows};
  tasks.large = parts(body, larger((body + most - 1) / most, 1), unit);
  tasks.small = parts(count - body, larger(3 * (count - body) / most, 1), unit);
  const size_t divided = tasks.large.tasks + tasks.small.tasks;
  tasks.across = parts(others, threads == 1 ? 1 : (2 * threads + divided - 1) / divided, 2);
  const bool packs = !by_rows || !args.panels;
  if (packs) tasks.packing = parts(others, threads == 1 ? 1 : 4 * threads, 1);
  tasks.shared = ck_pool_lock(pool, (packs ? by_rows ? b : a : 0) / sizeof(float));
  ck_pool_run_locked(pool, tasks.packing.tasks, pack_shared_task, &tasks);
  ck_pool_run_locked(pool, divided * tasks.across.tasks, bf16_task, &tasks);
  ck_pool_unlock(pool);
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
  const size_t strips = strip_count(kernels, args->m);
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
  // Groups of terms are added to C one by one, so several passes equal one, bit for bit.
  const size_t step = args->panels ? args->k : ck_even_depth(args->k, PASS_TERMS);
  ck_matmul_args pass = *args;
  for (size_t term = 0; term < args->k; term += step) {
    if (term > 0) {
      pass.a += step * (args->transpose_a ? args->lda : 1);
      pass.b += step * (args->transpose_b ? 1 : args->ldb);
      pass.accumulate = true, pass.bias = NULL;
    }
    pass.k = smaller(step, args->k - term);
    run_bf16(pool, pass);
  }
}
