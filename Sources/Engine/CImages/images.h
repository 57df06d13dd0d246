#ifndef COMD_IMAGES_INTERNAL_H
#define COMD_IMAGES_INTERNAL_H

#include "CImages.h"

// Where an image's pixels are written. Rows come as the file stores them and are rotated on the
// way.
typedef struct {
  uint8_t *rgb; // (height, width, 3), upright
  // (height, width, 4), in place of `rgb`. If both are NULL, only the size is read.
  uint16_t *samples;
  size_t rgb_count;
  uint32_t side_min; // see comd_image_size
  // Set by comd_canvas_begin, in bytes: offset of the first stored pixel, step to the next pixel of
  // its row, step to the next row.
  ptrdiff_t first, across, down;
} comd_canvas;

// A file's metadata, not copied; NULL if there is none.
typedef struct {
  const uint8_t *exif, *xmp;
  size_t exif_count, xmp_count;
  int orientation; // if the reader has found it; else 0
} comd_metadata;

// The orientation, 1…8, from EXIF's tag 274 or, without that tag, from XMP; 1 if it is invalid.
int comd_orientation(const comd_metadata *metadata);

// Called once the header is read: sets the size in `info`, and prepares the canvas for stored rows
// of `width` pixels. Fails if the image has no pixels or another size than the canvas.
comd_image_status comd_canvas_begin(
    comd_canvas *canvas, uint32_t width, uint32_t height, const comd_metadata *metadata,
    comd_image_info *info);

// Writes `width` pixels from (x, y) on. They have 3 channels, or 4 with alpha, which is blended
// with white.
void comd_canvas_put(
    const comd_canvas *canvas, size_t x, size_t y, const uint8_t *row, size_t width, int channels);

// The address of the stored row `y` in the canvas if a reader can write RGB there directly; else
// NULL.
static inline uint8_t *comd_canvas_row(const comd_canvas *canvas, size_t y) {
  return canvas->across == 3 ? canvas->rgb + canvas->first + (ptrdiff_t)y * canvas->down : NULL;
}

// The four samples of the stored pixel (x, y), in a canvas that has `samples`.
static inline uint16_t *comd_canvas_samples(const comd_canvas *canvas, size_t x, size_t y) {
  ptrdiff_t offset = canvas->first + (ptrdiff_t)x * canvas->across + (ptrdiff_t)y * canvas->down;
  return canvas->samples + offset / 3 * 4;
}

// One reader for each format.
typedef comd_image_status comd_reader(
    const uint8_t *bytes, size_t count, comd_canvas *canvas, comd_image_info *info);
comd_reader comd_jpeg_read, comd_png_read, comd_webp_read, comd_tiff_read, comd_bmp_read,
    comd_gif_read, comd_heif_read;

void comd_image_set_message(comd_image_info *info, const char *message);

// Sets the message and returns `status`.
static inline comd_image_status comd_image_fail(
    comd_image_info *info, comd_image_status status, const char *message) {
  comd_image_set_message(info, message);
  return status;
}

static inline uint32_t comd_little_endian(const uint8_t *bytes, int count) {
  uint32_t value = 0;
  while (count-- > 0) value = value << 8 | bytes[count];
  return value;
}

// Blends a pixel whose colours are already multiplied by its alpha with white, and makes it opaque.
static inline void comd_blend_premultiplied(uint8_t rgba[4]) {
  for (int c = 0; c < 3; c++) rgba[c] = rgba[c] < rgba[3] ? rgba[c] + 255 - rgba[3] : 255;
  rgba[3] = 255;
}

// a · b / 255, rounded.
static inline uint8_t comd_multiply_255(unsigned a, unsigned b) {
  unsigned product = a * b + 128;
  return (uint8_t)((product + (product >> 8)) >> 8);
}

#endif
