#include "images.h"

#include <limits.h>

// Only the BMP decoder of stb_image is compiled. It leaves unused palette entries uninitialized,
// which is why Package.swift has this module's variables set to zero.
#define STB_IMAGE_IMPLEMENTATION
#define STB_IMAGE_STATIC
#define STBI_ONLY_BMP
#define STBI_NO_STDIO
#define STBI_NO_LINEAR
#define STBI_ASSERT(condition)
#include <stb/stb_image.h>

enum { uncompressed = 0, bit_fields = 3 };

comd_image_status comd_bmp_read(
    const uint8_t *bytes, size_t count, comd_canvas *canvas, comd_image_info *info) {
  // The header is read here, too: stb_image takes the missing end of a file for black pixels.
  if (count < 54) return COMD_IMAGE_TRUNCATED;
  uint32_t start = comd_little_endian(bytes + 10, 4), header = comd_little_endian(bytes + 14, 4);
  uint32_t width = comd_little_endian(bytes + 18, 4), height = comd_little_endian(bytes + 22, 4);
  uint32_t depth = comd_little_endian(bytes + 28, 2), kind = comd_little_endian(bytes + 30, 4);
  // A negative height means that the top row comes first.
  if (height > INT_MAX) height = -height;
  // stb_image misreads the palette or the bit fields of other headers.
  if (header != 40 && header != 108 && header != 124)
    return comd_image_fail(info, COMD_IMAGE_UNSUPPORTED, "a BMP with a rare kind of header");
  if (kind != uncompressed && kind != bit_fields)
    return comd_image_fail(info, COMD_IMAGE_UNSUPPORTED, "a compressed BMP");
  int is_depth = depth == 1 || depth == 4 || (depth % 8 == 0 && depth >= 8 && depth <= 32);
  if (!is_depth || start < 14 + header || count > INT_MAX)
    return comd_image_fail(info, COMD_IMAGE_DAMAGED, "an invalid BMP header");
  comd_image_status status = comd_canvas_begin(canvas, width, height, &(comd_metadata){0}, info);
  if (status != COMD_IMAGE_OK || canvas->rgb == NULL) return status;

  // Rows are padded to four bytes; some programs do not pad the last one.
  uint64_t row_bytes = ((uint64_t)width * depth + 7) / 8;
  if (start + (row_bytes + 3) / 4 * 4 * (height - 1) + row_bytes > count)
    return COMD_IMAGE_TRUNCATED;
  // Without bit fields, the fourth byte of a pixel is padding, not alpha.
  int channels = kind == bit_fields ? 4 : 3, found_width, found_height;
  uint8_t *pixels =
      stbi_load_from_memory(bytes, (int)count, &found_width, &found_height, NULL, channels);
  if (pixels == NULL || (uint32_t)found_width != width || (uint32_t)found_height != height) {
    status = comd_image_fail(info, COMD_IMAGE_UNSUPPORTED, "a BMP that stb_image cannot decode");
  } else {
    for (size_t y = 0; y < height; y++)
      comd_canvas_put(canvas, 0, y, pixels + y * width * channels, width, channels);
  }
  stbi_image_free(pixels);
  return status;
}
