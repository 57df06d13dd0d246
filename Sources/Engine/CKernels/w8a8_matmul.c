// Splits a W8A8 or W16A16 matmul into tasks: all threads quantize A, then multiply.
#include "tasks.h"

enum {
  /// Most bytes of quantized rows in a task: they stay in the L2 cache while all its panels pass.
  TASK_BYTES = 400 << 10,
  /// With fewer rows than this, a task would wait for its panels to arrive from memory.
  TASK_ROWS = 120,
};

typedef struct {
  const ck_kernels *kernels;
  const ck_matmul_args *args;
  void *strips;
  ck_partition quantizing, rows, columns;
} w8a8_tasks;

static void quantize_task(void *context, size_t index, ck_workspace *space) {
  const w8a8_tasks *tasks = context;
  const size_t begin = index * tasks->quantizing.part;
  tasks->kernels->w8a8_rows(
      space, tasks->args, tasks->strips, begin,
      smaller(begin + tasks->quantizing.part, tasks->args->m));
}

static void multiply_task(void *context, size_t index, ck_workspace *space) {
  const w8a8_tasks *tasks = context;
  const ck_matmul_args *args = tasks->args;
  const size_t row = index % tasks->rows.tasks * tasks->rows.part;
  const size_t column = index / tasks->rows.tasks * tasks->columns.part;
  const ck_matmul_args part =
      piece(args, 0, args->m, column, smaller(tasks->columns.part, args->n - column));
  tasks->kernels->w8a8_matmul(
      space, &part, tasks->strips, row, smaller(row + tasks->rows.part, args->m));
}

void ck_w8a8_matmul(ck_pool *pool, const ck_matmul_args *args) {
  const ck_kernels *kernels = ck_pool_kernels(pool);
  const size_t strip = kernels->w8a8_strip, row_bytes = ck_w8a8_row_bytes(args);
  const size_t wanted = run_single_threaded(pool, args) ? 1 : 8 * (size_t)ck_pool_threads(pool);
  const size_t rows_most = larger(TASK_BYTES / row_bytes, TASK_ROWS);
  w8a8_tasks tasks = {.kernels = kernels, .args = args};
  tasks.quantizing = cut(pool, args->m, 16384 / args->k + 1, 1);
  tasks.rows = parts(args->m, (args->m + rows_most - 1) / rows_most, strip);
  tasks.columns =
      parts(args->n, (wanted + tasks.rows.tasks - 1) / tasks.rows.tasks, kernels->panel);
  const size_t spills = kernels->w8a8_spills ? ck_w8a8_terms(args->k) / 2 : 0;
  const size_t reserved = row_bytes + spills * sizeof(ck_w8a8_spill);
  tasks.strips = ck_pool_lock(pool, (args->m + strip - 1) / strip * strip * reserved / 4);
  ck_pool_run_locked(pool, tasks.quantizing.tasks, quantize_task, &tasks);
  ck_pool_run_locked(pool, tasks.rows.tasks * tasks.columns.tasks, multiply_task, &tasks);
  ck_pool_unlock(pool);
}

size_t ck_w8a8_bytes(const ck_pool *pool, size_t n, size_t k, ck_integers integers) {
  const size_t panel = ck_pool_kernels(pool)->panel;
  return (n + panel - 1) / panel * panel * (8 + ck_code_bytes(k, integers));
}

void ck_w8a8_place(
    const ck_pool *pool, void *panels, size_t k, size_t row, float *values, ck_integers integers) {
  ck_pool_kernels(pool)->w8a8_column(panels, k, row, values, integers);
}
