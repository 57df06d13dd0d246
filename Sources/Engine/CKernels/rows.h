// Operations on whole rows. Element i of a row is always summed in lane i mod 16, whatever the
// instruction set and the number of rows. Included once per instruction set.

/// Loops over the chunks of a row: `i` is where one begins, `n` its length, 16 or what is left.
#define EACH_PIECE(columns)                                                       \
  for (size_t i = 0, n; i < (columns) && (n = (columns) - i < LANES ? (columns) - i : LANES, 1); \
       i += LANES)

INLINE float row_sum(const float *x, size_t columns) {
  v16 sum = 0;
  EACH_PIECE(columns) sum += load16(x + i, n);
  return sum16(sum);
}

INLINE float row_dot(const float *x, const float *y, size_t columns) {
  v16 sum = 0;
  EACH_PIECE(columns) sum = fma16(load16(x + i, n), load16(y + i, n), sum);
  return sum16(sum);
}

/// Σ (x − mean)²
INLINE float row_spread(const float *x, size_t columns, float mean) {
  v16 sum = 0;
  EACH_PIECE(columns) {
    v16 d = load16(x + i, n) - mean;
    // Lanes beyond the row would add mean².
    if (n < LANES) d = first16(d, n);
    sum = fma16(d, d, sum);
  }
  return sum16(sum);
}

INLINE v16 max16(v16 a, v16 b) { return a > b ? a : b; }

/// The largest lane.
INLINE float top16(v16 x) {
  x = max16(x.hi.s0123456701234567, x);
  x = max16(x.s4567456745674567, x);
  x = max16(x.s2323232323232323, x);
  return max16(x.s1111111111111111, x).x;
}

/// The largest element. NaN is ignored, unless it is the first.
INLINE float row_max(const float *x, size_t columns) {
  v16 top = all16(x[0]), other = top;
  size_t i = 0;
  for (; i + 2 * LANES <= columns; i += 2 * LANES) {
    top = max16(load16(x + i, LANES), top);
    other = max16(load16(x + i + LANES, LANES), other);
  }
  float best = top16(max16(other, top));
  for (; i < columns; i++) best = x[i] > best ? x[i] : best;
  return best;
}

/// y = e^(factor·x − top), unless y is NULL. Returns the sum, in f32 within 512 elements and in f64
/// beyond.
INLINE double row_exp(float *y, const float *x, size_t columns, float factor, float top) {
  double total = 0;
  for (size_t start = 0; start < columns; start += 512) {
    const size_t length = columns - start < 512 ? columns - start : 512;
    v16 sum = 0;
    size_t done = 0;
    for (; done + TOGETHER * LANES <= length; done += TOGETHER * LANES) {
      v16 e[TOGETHER];
      for (int j = 0; j < TOGETHER; j++)
        e[j] = fma16(load16(x + start + done + j * LANES, LANES), all16(factor), all16(-top));
      exp_each(e, TOGETHER);
      for (int j = 0; j < TOGETHER; j++) {
        if (y) store16(y + start + done + j * LANES, LANES, e[j]);
        sum += e[j];
      }
    }
    EACH_PIECE(length - done) {
      v16 e = exp16(fma16(load16(x + start + done + i, n), all16(factor), all16(-top)));
      if (y) store16(y + start + done + i, n, e);
      sum += first16(e, n);
    }
    total += sum16(sum);
  }
  return total;
}

INLINE void row_scale(float *y, const float *x, size_t columns, float factor) {
  EACH_PIECE(columns) store16(y + i, n, load16(x + i, n) * factor);
}

INLINE float inverse_root(float squares, size_t columns, float eps) {
  return 1 / __builtin_sqrtf(squares / (float)columns + eps);
}

static void argmax(const ck_argmax *work, size_t begin, size_t end) {
  const size_t columns = work->columns;
  for (size_t row = begin; row < end; row++) {
    const float *x = work->x + row * columns;
    // Comparisons with NaN are false, so NaN never wins.
    v16 tops = all16(-INFINITY);
    size_t i = 0;
    for (; i + LANES <= columns; i += LANES) {
      const v16 value = load16(x + i, LANES);
      tops = value > tops ? value : tops;
    }
    float top = -INFINITY;
    for (int lane = 0; lane < LANES; lane++) top = tops[lane] > top ? tops[lane] : top;
    for (; i < columns; i++) top = x[i] > top ? x[i] : top;
    size_t place = 0;
    while (place < columns && !(x[place] == top)) place++;
    work->places[row] = place < columns ? (int32_t)place : 0;
  }
}

/// Lanes beyond the row may hold anything: they are multiplied with 0 or not stored.
INLINE v16 norm_weight(const ck_rows *work, size_t i, size_t n, bool layer) {
  v16 weight = load16(work->weight + i, n);
  return layer ? weight : weight + work->plus;
}

INLINE void norm_row(const ck_rows *work, size_t row, bool layer) {
  const size_t columns = work->columns;
  const float *x = work->in0 + row * columns;
  float *y = work->out + row * columns;
  const float mean = layer ? row_sum(x, columns) / (float)columns : 0;
  const float spread = layer ? row_spread(x, columns, mean) : row_dot(x, x, columns);
  const float r = inverse_root(spread, columns, work->eps);
  EACH_PIECE(columns) {
    v16 value = (load16(x + i, n) - mean) * r;
    v16 weight = norm_weight(work, i, n, layer);
    store16(y + i, n, layer ? fma16(value, weight, load16(work->bias + i, n)) : value * weight);
  }
}

INLINE void norm_row_back(const ck_rows *work, size_t row, bool layer) {
  const size_t columns = work->columns;
  const float *x = work->in0 + row * columns, *dy = work->in1 + row * columns;
  float *dx = work->out + row * columns;
  const float mean = layer ? row_sum(x, columns) / (float)columns : 0;
  const float spread = layer ? row_spread(x, columns, mean) : row_dot(x, x, columns);
  const float r = inverse_root(spread, columns, work->eps);
  v16 slopes = 0, mixed = 0;
  EACH_PIECE(columns) {
    v16 g = load16(dy + i, n) * norm_weight(work, i, n, layer);  // 0 beyond the row
    slopes += g;
    mixed = fma16(g, (load16(x + i, n) - mean) * r, mixed);
  }
  const float slope = layer ? sum16(slopes) / (float)columns : 0;
  const float mix = sum16(mixed) / (float)columns;
  EACH_PIECE(columns) {
    v16 g = load16(dy + i, n) * norm_weight(work, i, n, layer);
    v16 value = (load16(x + i, n) - mean) * r;
    v16 d = fma16(value, all16(-mix), g - slope) * r;
    store16(dx + i, n, work->accumulate ? load16(dx + i, n) + d : d);
  }
  work->moments[2 * row] = mean;
  work->moments[2 * row + 1] = r;
}

static void rows(const ck_rows *work, size_t begin, size_t end) {
  const size_t columns = work->columns;
  for (size_t row = begin; row < end; row++) {
    float *out = work->out + row * columns;
    const float *in = work->in0 + row * columns;
    switch (work->operation) {
      case CK_RMS_NORM: norm_row(work, row, false); break;
      case CK_LAYER_NORM: norm_row(work, row, true); break;
      case CK_RMS_NORM_BACK: norm_row_back(work, row, false); break;
      case CK_LAYER_NORM_BACK: norm_row_back(work, row, true); break;
      case CK_SCALE_COLUMNS:
        EACH_PIECE(columns)
          store16(out + i, n, load16(in + i, n) * load16(work->weight + i, n));
        break;
    }
  }
}

/// Columns [begin, end), row after row.
static void columns(const ck_columns *work, size_t begin, size_t end) {
  for (size_t row = 0; row < work->rows; row++) {
    const float mean = work->moments ? work->moments[2 * row] : 0;
    const float r = work->moments ? work->moments[2 * row + 1] : 1;
    const float *dy = work->dy + row * work->columns + begin;
    const float *x = work->x ? work->x + row * work->columns + begin : NULL;
    EACH_PIECE(end - begin) {
      v16 d = load16(dy + i, n);
      if (work->sums) {
        float *sums = work->sums + begin + i;
        store16(sums, n, load16(sums, n) + d);
      }
      if (work->products && x) {
        float *products = work->products + begin + i;
        store16(products, n, fma16(d, (load16(x + i, n) - mean) * r, load16(products, n)));
      }
    }
  }
}

INLINE void rotate_halves(
    float *x, const float *cosine, const float *sine, size_t half, float sign) {
  EACH_PIECE(half) {
    v16 a = load16(x + i, n), b = load16(x + half + i, n);
    v16 c = load16(cosine + i, n), s = load16(sine + i, n) * sign;
    store16(x + i, n, fma16(a, c, -(b * s)));
    store16(x + half + i, n, fma16(b, c, a * s));
  }
}

static void rotate(const ck_rotation *work, size_t begin, size_t end) {
  const size_t half = work->size / 2;
  const float sign = work->inverse ? -1 : 1;
  for (size_t row = begin; row < end; row++) {
    const float *cosine = work->cosines + (size_t)work->positions[row] * half;
    const float *sine = work->sines + (size_t)work->positions[row] * half;
    for (size_t head = 0; head < work->heads; head++) {
      float *x = work->x + (row * work->heads + head) * work->size;
      rotate_halves(x, cosine, sine, half, sign);
    }
  }
}

/// The loss of a row, 0 if it is not counted; also sets its gradient unless that is NULL.
static double cross_entropy(const ck_cross_entropy *work, size_t row) {
  const size_t columns = work->columns;
  const float *x = work->logits + row * columns;
  float *gradient = work->gradient ? work->gradient + row * columns : NULL;
  if (!work->counted[row]) {
    if (gradient) memset(gradient, 0, columns * sizeof(float));
    return 0;
  }
  const size_t target = (size_t)work->targets[row];
  const float right = x[target];  // read first, as the gradient may overwrite it
  const float top = row_max(x, columns);
  const double sum = row_exp(gradient, x, columns, 1, top);
  if (gradient) {
    row_scale(gradient, gradient, columns, (float)(1 / sum));
    gradient[target] -= 1;
  }
  return ck_log(sum) + ((double)top - (double)right);
}
