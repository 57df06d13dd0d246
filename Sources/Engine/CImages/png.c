#include "images.h"

#include <setjmp.h>
#include <stdlib.h>
#include <string.h>

#include <png.h>
#include <zlib.h>

struct source {
  const uint8_t *bytes;
  size_t left;
  comd_image_status status;
  comd_image_info *info;
};

static void fail(png_structp png, png_const_charp message) {
  struct source *source = png_get_error_ptr(png);
  if (source->status == COMD_IMAGE_OK) source->status = COMD_IMAGE_DAMAGED;
  comd_image_set_message(source->info, message);
  png_longjmp(png, 1);
}

static void ignore_warning(png_structp png, png_const_charp message) {
  (void)png;
  (void)message;
}

static void take(png_structp png, png_bytep target, size_t count) {
  struct source *source = png_get_io_ptr(png);
  if (count > source->left) {
    source->status = COMD_IMAGE_TRUNCATED;
    png_error(png, "a truncated image file");
  }
  memcpy(target, source->bytes, count);
  source->bytes += count;
  source->left -= count;
}

// EXIF data may also follow the pixels, so all chunks are searched before libpng reads the file.
static comd_metadata find_metadata(const uint8_t *bytes, size_t count) {
  static const char xmp[] = "XML:com.adobe.xmp";
  comd_metadata found = {.exif = NULL};
  // A chunk: length, name, data, checksum.
  for (size_t place = 8; count - place >= 12;) {
    const uint8_t *chunk = bytes + place, *data = chunk + 8;
    size_t length = png_get_uint_32(chunk);
    if (length > count - place - 12) break;
    if (memcmp(chunk + 4, "eXIf", 4) == 0) {
      found.exif = data;
      found.exif_count = length;
    } else if (memcmp(chunk + 4, "iTXt", 4) == 0 && length >= sizeof xmp &&
               memcmp(data, xmp, sizeof xmp) == 0) {
      found.xmp = data;
      found.xmp_count = length;
    }
    place += length + 12;
  }
  return found;
}

// Whether the file is a still image, ends properly, and has only valid checksums.
static int has_plain_chunks(const uint8_t *bytes, size_t count) {
  for (size_t place = 8; count - place >= 12;) {
    const uint8_t *name = bytes + place + 4;
    size_t length = png_get_uint_32(bytes + place);
    if (length > count - place - 12 || memcmp(name, "acTL", 4) == 0 ||
        crc32_z(0, name, length + 4) != png_get_uint_32(name + 4 + length))
      return 0;
    if (memcmp(name, "IEND", 4) == 0) return 1;
    place += length + 12;
  }
  return 0;
}

// A sample of two bytes has its upper byte first.
static void put_samples(const comd_canvas *canvas, size_t y, const uint8_t *row, size_t width,
                        int channels, int sample_bytes) {
  for (size_t x = 0; x < width; x++) {
    uint16_t *pixel = comd_canvas_samples(canvas, x, y);
    for (int c = 0; c < channels; c++, row += sample_bytes)
      pixel[c] = sample_bytes == 2 && c < 3 ? png_get_uint_16(row) : row[0];
  }
}

static void read_pixels(png_structp png, png_infop header, const comd_canvas *canvas,
                        uint8_t *volatile *rows) {
  struct source *source = png_get_error_ptr(png);
  // Converts to 8-bit RGB, or RGBA if anything is transparent. Of 16 bits the upper eight are kept,
  // for grey as for colour. Pillow does this only for colour; it clips grey, which is of no use.
  png_set_expand(png);
  if (canvas->samples == NULL) png_set_strip_16(png);
  png_set_gray_to_rgb(png);
  int passes = png_set_interlace_handling(png);
  png_read_update_info(png, header);
  size_t width = png_get_image_width(png, header), height = png_get_image_height(png, header);
  int channels = png_get_channels(png, header);
  size_t row_bytes = png_get_rowbytes(png, header);
  int sample_bytes = png_get_bit_depth(png, header) / 8;
  if ((channels != 3 && channels != 4) || row_bytes != width * channels * sample_bytes)
    png_error(png, "rows of an unexpected length");

  // Interlaced images need all rows in memory, as each pass goes over all of them; others need
  // one.
  *rows = calloc(passes > 1 ? height : 1, row_bytes);
  if (*rows == NULL) {
    source->status = COMD_IMAGE_NO_MEMORY;
    png_error(png, "out of memory for the image rows");
  }
  for (int pass = 0; pass < passes; pass++) {
    for (size_t y = 0; y < height; y++) {
      int is_rgb = canvas->rgb != NULL && channels == 3;
      uint8_t *in_place = passes == 1 && is_rgb ? comd_canvas_row(canvas, y) : NULL;
      uint8_t *row = in_place ? in_place : *rows + (passes > 1 ? y * row_bytes : 0);
      png_read_row(png, row, NULL);
      if (in_place || pass < passes - 1) continue;
      if (canvas->samples != NULL) put_samples(canvas, y, row, width, channels, sample_bytes);
      else comd_canvas_put(canvas, 0, y, row, width, channels);
    }
  }
  // Data after the pixels is not read, so damage there does not matter.
}

comd_image_status comd_png_read(
    const uint8_t *bytes, size_t count, comd_canvas *canvas, comd_image_info *info) {
  struct source source = {.bytes = bytes, .left = count, .status = COMD_IMAGE_OK, .info = info};
  uint8_t *volatile rows = NULL;
  png_structp png = png_create_read_struct(PNG_LIBPNG_VER_STRING, &source, fail, ignore_warning);
  if (png == NULL) return COMD_IMAGE_NO_MEMORY;
  png_infop header = png_create_info_struct(png);
  if (header == NULL) {
    png_destroy_read_struct(&png, NULL, NULL);
    return COMD_IMAGE_NO_MEMORY;
  }
  if (setjmp(png_jmpbuf(png))) {
    png_destroy_read_struct(&png, &header, NULL);
    free(rows);
    return source.status;
  }
  png_set_read_fn(png, &source, take);
  // Ignores comments and colour profiles. As in Pillow, chunk checksums are verified only before
  // the pixels, which have one of their own in the compressed data.
  png_set_keep_unknown_chunks(png, PNG_HANDLE_CHUNK_NEVER, NULL, -1);
  png_set_crc_action(png, PNG_CRC_ERROR_QUIT, PNG_CRC_ERROR_QUIT);
  png_read_info(png, header);
  png_set_crc_action(png, PNG_CRC_QUIET_USE, PNG_CRC_QUIET_USE);
  comd_metadata metadata = find_metadata(bytes, count);
  source.status = comd_canvas_begin(
      canvas, png_get_image_width(png, header), png_get_image_height(png, header), &metadata, info);
  info->has_16_bits = png_get_bit_depth(png, header) == 16;
  info->has_alpha = (png_get_color_type(png, header) & PNG_COLOR_MASK_ALPHA) != 0;
  if (source.status == COMD_IMAGE_OK && (canvas->rgb != NULL || canvas->samples != NULL)) {
    info->is_plain = comd_orientation(&metadata) == 1 && png_get_bit_depth(png, header) <= 8 &&
                     !(png_get_color_type(png, header) & PNG_COLOR_MASK_ALPHA) &&
                     !png_get_valid(png, header, PNG_INFO_tRNS) && has_plain_chunks(bytes, count);
    read_pixels(png, header, canvas, &rows);
  }
  png_destroy_read_struct(&png, &header, NULL);
  free(rows);
  return source.status;
}
