// Splits attention into tasks for the pool.
#include "tasks.h"

typedef struct {
  const ck_kernels *kernels;
  const ck_attention *work;
} attention_tasks;

static size_t tiles_of(const ck_attention *work, const ck_attention_piece *piece) {
  const size_t tile = ck_attention_tile(work);
  return (piece->queries + tile - 1) / tile;
}

/// Task: one tile of queries of one segment, one key head.
static void attention_task(void *context, size_t index, ck_workspace *space) {
  const attention_tasks *tasks = context;
  const ck_attention *work = tasks->work;
  const ck_attention_piece *piece = work->pieces;
  for (size_t own; index >= (own = tiles_of(work, piece) * work->kv_heads); piece++) index -= own;
  const size_t tile = ck_attention_tile(work), tiles = tiles_of(work, piece);
  // Head by head, so that its keys and values stay in the L2 cache.
  const size_t kv_head = index / tiles, begin = index % tiles * tile;
  if (piece->pages && tiles == 1) tasks->kernels->into_pages(work, piece, kv_head);
  tasks->kernels->attention(
      space, work, piece, kv_head, begin, smaller(begin + tile, piece->queries));
}

/// Task: writes one key head of a segment into its pages. This runs first for segments with several
/// tiles, each of which reads all new rows.
static void page_task(void *context, size_t index, ck_workspace *space) {
  (void)space;
  const attention_tasks *tasks = context;
  const ck_attention *work = tasks->work;
  const ck_attention_piece *piece = &work->pieces[index / work->kv_heads];
  if (piece->pages && tiles_of(work, piece) > 1)
    tasks->kernels->into_pages(work, piece, index % work->kv_heads);
}

size_t ck_bf16_side_bytes(size_t positions, size_t size) {
  return ck_bf16_terms(positions) * ck_bf16_terms(size) * sizeof(uint16_t);
}

/// Task: packs one key head of one segment.
static void bf16_side_task(void *context, size_t index, ck_workspace *space) {
  const attention_tasks *tasks = context;
  const ck_attention *work = tasks->work;
  tasks->kernels->pack_bf16_sides(
      space, work, &work->pieces[index / work->kv_heads], index % work->kv_heads);
}

/// Locks the pool. With bf16 and without pages, also packs all keys and values, and points `work`
/// to copies of its segments that have these panels. They are valid until `ck_pool_unlock`.
static void begin_attention(ck_pool *pool, ck_attention *work) {
  const ck_attention_piece *pieces = work->pieces;
  if (!work->bf16 || work->piece_count == 0 || pieces[0].pages) {
    ck_pool_lock(pool, 0);
    return;
  }
  const size_t list = (work->piece_count * sizeof *pieces + 63) / 64 * 64;
  size_t bytes = list;
  for (size_t i = 0; i < work->piece_count; i++)
    bytes += ck_bf16_matrices(&pieces[i]) * work->kv_heads * ck_bf16_piece_bytes(work, &pieces[i]);
  uint8_t *memory = (uint8_t *)ck_pool_lock(pool, bytes / sizeof(float));
  ck_attention_piece *own = (ck_attention_piece *)memory;
  memcpy(own, pieces, work->piece_count * sizeof *pieces);
  size_t place = list;
  for (size_t i = 0; i < work->piece_count; i++) {
    own[i].panels = memory + place;
    place += ck_bf16_matrices(&own[i]) * work->kv_heads * ck_bf16_piece_bytes(work, &own[i]);
  }
  work->pieces = own;
  attention_tasks tasks = {ck_pool_kernels(pool), work};
  ck_pool_run_locked(pool, work->piece_count * work->kv_heads, bf16_side_task, &tasks);
}

void ck_attention_forward(ck_pool *pool, const ck_attention *asked) {
  ck_attention whole = *asked;
  const ck_attention *work = &whole;
  begin_attention(pool, &whole);
  attention_tasks tasks = {ck_pool_kernels(pool), work};
  bool ahead = false;
  for (size_t i = 0; i < work->piece_count; i++)
    ahead |= work->pieces[i].pages && tiles_of(work, &work->pieces[i]) > 1;
  if (ahead) ck_pool_run_locked(pool, work->piece_count * work->kv_heads, page_task, &tasks);
  size_t count = 0;
  for (size_t i = 0; i < work->piece_count; i++)
    count += tiles_of(work, &work->pieces[i]) * work->kv_heads;
  ck_pool_run_locked(pool, count, attention_task, &tasks);
  ck_pool_unlock(pool);
}

/// Task: one key head of one group of segments, whose sums are added in row order.
static void attention_back_task(void *context, size_t index, ck_workspace *space) {
  const attention_tasks *tasks = context;
  const ck_attention *work = tasks->work;
  const size_t group = index / work->kv_heads, kv_head = index % work->kv_heads;
  const size_t tile = ck_attention_tile(work);
  for (size_t i = group ? work->group_ends[group - 1] : 0; i < work->group_ends[group]; i++) {
    const ck_attention_piece *piece = &work->pieces[i];
    for (size_t begin = 0; begin < piece->queries; begin += tile)
      tasks->kernels->attention_back(
          space, work, piece, kv_head, begin, smaller(begin + tile, piece->queries));
  }
}

void ck_attention_backward(ck_pool *pool, const ck_attention *asked) {
  ck_attention work = *asked;
  begin_attention(pool, &work);
  attention_tasks tasks = {ck_pool_kernels(pool), &work};
  ck_pool_run_locked(pool, work.group_count * work.kv_heads, attention_back_task, &tasks);
  ck_pool_unlock(pool);
}

// ---- attention in integers, one segment at a time

/// Queries in a task.
enum { INT8_QUERIES = 256 };

typedef struct {
  const ck_kernels *kernels;
  const ck_attention *work;
  ck_attention_piece piece;
  size_t parts;  // of the queries
} int8_attention_tasks;

static void int8_head_task(void *context, size_t index, ck_workspace *space) {
  const int8_attention_tasks *tasks = context;
  tasks->kernels->pack_int8_head(space, tasks->work, &tasks->piece, index);
}

static void int8_attention_task(void *context, size_t index, ck_workspace *space) {
  const int8_attention_tasks *tasks = context;
  const size_t begin = index % tasks->parts * INT8_QUERIES;
  const size_t end = smaller(begin + INT8_QUERIES, tasks->piece.queries);
  for (size_t first = begin; first < end; first += tasks->kernels->panel)
    tasks->kernels->int8_attention(space, tasks->work, &tasks->piece, index / tasks->parts, first);
}

void ck_int8_attention(ck_pool *pool, const ck_attention *work) {
  for (size_t i = 0; i < work->piece_count; i++) {
    int8_attention_tasks tasks = {ck_pool_kernels(pool), work, work->pieces[i]};
    tasks.parts = (tasks.piece.queries + INT8_QUERIES - 1) / INT8_QUERIES;
    tasks.piece.panels =
        ck_pool_lock(pool, work->heads * ck_int8_head_bytes(work, &tasks.piece) / sizeof(float));
    ck_pool_run_locked(pool, work->heads, int8_head_task, &tasks);
    ck_pool_run_locked(pool, work->heads * tasks.parts, int8_attention_task, &tasks);
    ck_pool_unlock(pool);
  }
}
