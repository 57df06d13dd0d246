#include "images.h"

#include <string.h>

static comd_image_status read_image(
    comd_image_format format, const uint8_t *bytes, size_t count, comd_canvas *canvas,
    comd_image_info *info) {
  memset(info, 0, sizeof *info);
  switch (format) {
  case COMD_IMAGE_JPEG: return comd_jpeg_read(bytes, count, canvas, info);
  case COMD_IMAGE_PNG: return comd_png_read(bytes, count, canvas, info);
  case COMD_IMAGE_WEBP: return comd_webp_read(bytes, count, canvas, info);
  case COMD_IMAGE_TIFF: return comd_tiff_read(bytes, count, canvas, info);
  case COMD_IMAGE_BMP: return comd_bmp_read(bytes, count, canvas, info);
  case COMD_IMAGE_GIF: return comd_gif_read(bytes, count, canvas, info);
  case COMD_IMAGE_HEIF: return comd_heif_read(bytes, count, canvas, info);
  }
  return comd_image_fail(info, COMD_IMAGE_DAMAGED, "unsupported image format");
}

void comd_image_set_message(comd_image_info *info, const char *message) {
  strncpy(info->message, message, sizeof info->message - 1);
  info->message[sizeof info->message - 1] = 0;
  info->message[strcspn(info->message, "\n")] = 0;
}

comd_image_status comd_image_size(
    comd_image_format format, const uint8_t *bytes, size_t count, uint32_t side_min,
    uint64_t pixels_max, comd_image_info *info) {
  comd_canvas canvas = {.rgb = NULL, .side_min = side_min};
  comd_image_status status = read_image(format, bytes, count, &canvas, info);
  if (status != COMD_IMAGE_OK) return status;
  if ((uint64_t)info->full_width * info->full_height > pixels_max) return COMD_IMAGE_OVER_LIMIT;
  return COMD_IMAGE_OK;
}

comd_image_status comd_image_decode(
    comd_image_format format, const uint8_t *bytes, size_t count, uint32_t side_min, uint8_t *rgb,
    size_t rgb_count, comd_image_info *info) {
  comd_canvas canvas = {.rgb = rgb, .rgb_count = rgb_count, .side_min = side_min};
  return read_image(format, bytes, count, &canvas, info);
}

comd_image_status comd_image_decode_samples(
    comd_image_format format, const uint8_t *bytes, size_t count, uint16_t *rgba,
    size_t pixel_count, comd_image_info *info) {
  if (format != COMD_IMAGE_PNG && format != COMD_IMAGE_TIFF)
    return comd_image_fail(info, COMD_IMAGE_UNSUPPORTED, "neither a PNG nor a TIFF");
  for (size_t pixel = 0; pixel < pixel_count; pixel++) rgba[4 * pixel + 3] = 255;
  comd_canvas canvas = {.samples = rgba, .rgb_count = 3 * pixel_count};
  return read_image(format, bytes, count, &canvas, info);
}

comd_image_status comd_canvas_begin(
    comd_canvas *canvas, uint32_t width, uint32_t height, const comd_metadata *metadata,
    comd_image_info *info) {
  if (width == 0 || height == 0)
    return comd_image_fail(info, COMD_IMAGE_DAMAGED, "an image with no pixels");
  int orientation = comd_orientation(metadata);
  int is_transposed = orientation >= 5;
  info->width = info->full_width = is_transposed ? height : width;
  info->height = info->full_height = is_transposed ? width : height;
  if (canvas->rgb == NULL && canvas->samples == NULL) return COMD_IMAGE_OK;
  if ((uint64_t)width * height * 3 != canvas->rgb_count)
    return comd_image_fail(
        info, COMD_IMAGE_DAMAGED, "an image size that does not match the header");
  // Steps to the right and down in the upright image; a mirrored axis begins at its far end.
  ptrdiff_t right = 3, below = 3 * (ptrdiff_t)info->width;
  canvas->first = 0;
  if (orientation == 2 || orientation == 3 || orientation == 6 || orientation == 7) {
    canvas->first += right * (info->width - 1);
    right = -right;
  }
  if (orientation == 3 || orientation == 4 || orientation == 7 || orientation == 8) {
    canvas->first += below * (info->height - 1);
    below = -below;
  }
  canvas->across = is_transposed ? below : right;
  canvas->down = is_transposed ? right : below;
  return COMD_IMAGE_OK;
}

void comd_canvas_put(
    const comd_canvas *canvas, size_t x, size_t y, const uint8_t *row, size_t width, int channels) {
  ptrdiff_t across = canvas->across;
  uint8_t *to = canvas->rgb + canvas->first + (ptrdiff_t)x * across + (ptrdiff_t)y * canvas->down;
  if (channels == 3 && across == 3) {
    memcpy(to, row, 3 * width);
  } else if (channels == 3) {
    for (; width > 0; width--, to += across, row += 3)
      to[0] = row[0], to[1] = row[1], to[2] = row[2];
  } else {
    for (; width > 0; width--, to += across, row += 4)
      for (int c = 0; c < 3; c++) to[c] = 255 - comd_multiply_255(255 - row[c], row[3]);
  }
}
