// Reads the first page of a TIFF, as Pillow does.
#include "images.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <tiffio.h>

// What libtiff may allocate at once, and decompress in all, beyond what the image's size explains.
// A header may declare tiles that are much larger than the image.
enum { spare_bytes = 64 << 20 };
// Five samples of 16 bits in tiles that overhang the image stay within this.
enum { pixel_bytes_max = 16 };

struct source {
  const uint8_t *bytes;
  uint64_t count, place;
};

static tmsize_t take(thandle_t handle, void *target, tmsize_t count) {
  struct source *source = handle;
  if (count <= 0 || source->place >= source->count) return 0;
  if ((uint64_t)count > source->count - source->place) count = source->count - source->place;
  memcpy(target, source->bytes + source->place, count);
  source->place += count;
  return count;
}

static toff_t seek(thandle_t handle, toff_t offset, int from) {
  struct source *source = handle;
  uint64_t base = from == SEEK_CUR ? source->place : from == SEEK_END ? source->count : 0;
  return source->place = base + offset;
}

static toff_t size(thandle_t handle) { return ((struct source *)handle)->count; }
static tmsize_t refuse_writing(thandle_t handle, void *bytes, tmsize_t count) { return -1; }
static int close_nothing(thandle_t handle) { return 0; }

// Keeps the last error in `info`, if there is one, so that libtiff prints nothing.
static int note(TIFF *tiff, void *info, const char *module, const char *format, va_list values) {
  comd_image_info *target = info;
  if (target != NULL) vsnprintf(target->message, sizeof target->message, format, values);
  return 1;
}

static int has_bounded_work(TIFF *tiff, uint64_t pixels) {
  uint64_t blocks = TIFFIsTiled(tiff) ? TIFFNumberOfTiles(tiff) : TIFFNumberOfStrips(tiff);
  uint64_t block_bytes = TIFFIsTiled(tiff) ? TIFFTileSize64(tiff) : TIFFStripSize64(tiff);
  return blocks > 0 && block_bytes <= (pixel_bytes_max * pixels + spare_bytes) / blocks;
}

// What the first sample after the colours means.
static int alpha_kind(TIFF *tiff) {
  uint16_t extra_count, *extras;
  TIFFGetFieldDefaulted(tiff, TIFFTAG_EXTRASAMPLES, &extra_count, &extras);
  return extra_count > 0 ? extras[0] : EXTRASAMPLE_UNSPECIFIED;
}

static int colour_count(const TIFFRGBAImage *image) {
  return image->photometric == PHOTOMETRIC_RGB ? 3 : 1;
}

// Leaves `info` as it is unless read_samples can read the image.
static void describe_samples(const TIFFRGBAImage *image, comd_image_info *info) {
  int colours = colour_count(image), alpha = alpha_kind(image->tif);
  if (image->photometric > PHOTOMETRIC_RGB || image->samplesperpixel < colours) return;
  if (image->bitspersample != 8 && image->bitspersample != 16) return;
  info->has_16_bits = image->bitspersample == 16;
  info->has_alpha = alpha != EXTRASAMPLE_UNSPECIFIED && image->samplesperpixel > colours;
  info->is_premultiplied = info->has_alpha && alpha == EXTRASAMPLE_ASSOCALPHA;
  info->is_inverted = image->photometric == PHOTOMETRIC_MINISWHITE;
}

// A decoded tile or strip. It has all samples of its pixels, or those of one plane.
struct block {
  uint8_t *bytes;
  size_t left, top, columns, rows; // the part of the image that it covers
  size_t row_bytes, pixel_bytes;
  int first_sample, sample_count; // those that are used
};

static void put_block(
    const struct block *block, int colours, int has_16_bits, const comd_canvas *canvas) {
  for (size_t y = 0; y < block->rows; y++) {
    for (size_t x = 0; x < block->columns; x++) {
      const uint8_t *stored = block->bytes + y * block->row_bytes + x * block->pixel_bytes;
      uint16_t *pixel = comd_canvas_samples(canvas, block->left + x, block->top + y);
      for (int index = 0; index < block->sample_count; index++) {
        // libtiff has put the bytes into this machine's order.
        uint16_t value = stored[index];
        if (has_16_bits) memcpy(&value, stored + 2 * index, 2);
        int sample = block->first_sample + index;
        if (sample == colours) pixel[3] = has_16_bits ? value >> 8 : value;
        else if (colours == 1) pixel[0] = pixel[1] = pixel[2] = value;
        else pixel[sample] = value;
      }
    }
  }
}

// TIFFRGBAImageGet would reduce the samples to 8 bits, and multiply them by alpha.
static comd_image_status read_samples(
    TIFFRGBAImage *image, const comd_canvas *canvas, comd_image_info *info) {
  if (!info->has_16_bits && !info->has_alpha)
    return comd_image_fail(info, COMD_IMAGE_UNSUPPORTED, "a TIFF without 16 bits or alpha");
  TIFF *tiff = image->tif;
  size_t width = image->width, height = image->height;
  int is_tiled = TIFFIsTiled(tiff), colours = colour_count(image);
  uint32_t block_width = image->width, block_height = 0;
  if (is_tiled) TIFFGetField(tiff, TIFFTAG_TILEWIDTH, &block_width);
  TIFFGetFieldDefaulted(tiff, is_tiled ? TIFFTAG_TILELENGTH : TIFFTAG_ROWSPERSTRIP, &block_height);
  tmsize_t block_bytes = is_tiled ? TIFFTileSize(tiff) : TIFFStripSize(tiff);
  if (block_width == 0 || block_height == 0 || block_bytes <= 0) return COMD_IMAGE_DAMAGED;

  int used = colours + info->has_alpha;
  struct block block = {.bytes = calloc(block_bytes, 1)};
  if (block.bytes == NULL) return COMD_IMAGE_NO_MEMORY;
  block.sample_count = image->isContig ? used : 1;
  block.pixel_bytes = (image->isContig ? image->samplesperpixel : 1) * (image->bitspersample / 8);
  block.row_bytes = block_width * block.pixel_bytes;
  for (; block.first_sample < used; block.first_sample += block.sample_count) {
    for (block.top = 0; block.top < height; block.top += block_height) {
      for (block.left = 0; block.left < width; block.left += block_width) {
        block.rows = height - block.top < block_height ? height - block.top : block_height;
        block.columns = width - block.left < block_width ? width - block.left : block_width;
        uint32_t number = is_tiled
                              ? TIFFComputeTile(tiff, block.left, block.top, 0, block.first_sample)
                              : TIFFComputeStrip(tiff, block.top, block.first_sample);
        tmsize_t decoded = is_tiled ? TIFFReadEncodedTile(tiff, number, block.bytes, block_bytes)
                                    : TIFFReadEncodedStrip(tiff, number, block.bytes, block_bytes);
        if (decoded < 0 || (size_t)decoded / block.row_bytes < block.rows) {
          free(block.bytes);
          return COMD_IMAGE_DAMAGED;
        }
        put_block(&block, colours, info->has_16_bits, canvas);
      }
    }
  }
  free(block.bytes);
  return COMD_IMAGE_OK;
}

static comd_image_status read_pixels(
    TIFFRGBAImage *image, const comd_canvas *canvas, comd_image_info *info) {
  size_t width = image->width, height = image->height;
  if (!has_bounded_work(image->tif, width * height))
    return comd_image_fail(info, COMD_IMAGE_DAMAGED, "tiles or strips much larger than the image");
  int alpha = alpha_kind(image->tif);
  int is_grey = image->photometric <= PHOTOMETRIC_MINISBLACK;
  // libtiff would drop the transparency of these.
  if (alpha != EXTRASAMPLE_UNSPECIFIED && image->photometric != PHOTOMETRIC_RGB &&
      !(is_grey && image->bitspersample == 8))
    return comd_image_fail(
        info, COMD_IMAGE_UNSUPPORTED, "a TIFF with alpha that is neither RGB nor 8-bit grey");
  if (canvas->samples != NULL) return read_samples(image, canvas, info);
  uint32_t *raster = calloc(width * height, sizeof *raster);
  if (raster == NULL) return COMD_IMAGE_NO_MEMORY;
  // Rows are wanted as they are stored: libtiff can mirror, but not rotate.
  image->req_orientation = image->orientation;
  if (!TIFFRGBAImageGet(image, raster, width, height)) {
    free(raster);
    return COMD_IMAGE_DAMAGED;
  }
  // libtiff multiplies colours by alpha, but not grey that is interleaved with its alpha.
  int is_straight = alpha == EXTRASAMPLE_UNASSALPHA && is_grey && image->isContig;
  for (size_t y = 0; y < height; y++) {
    uint8_t *row = (uint8_t *)(raster + y * width);
    for (size_t x = 0; x < width; x++) {
      uint32_t pixel = raster[y * width + x];
      uint8_t rgba[4] = {TIFFGetR(pixel), TIFFGetG(pixel), TIFFGetB(pixel), TIFFGetA(pixel)};
      if (alpha == EXTRASAMPLE_UNSPECIFIED) rgba[3] = 255;
      if (!is_straight) comd_blend_premultiplied(rgba);
      memcpy(row + 4 * x, rgba, 4);
    }
    comd_canvas_put(canvas, 0, y, row, width, 4);
  }
  free(raster);
  return COMD_IMAGE_OK;
}

static comd_image_status read_page(TIFF *tiff, comd_canvas *canvas, comd_image_info *info) {
  uint16_t format, depth;
  TIFFGetFieldDefaulted(tiff, TIFFTAG_SAMPLEFORMAT, &format);
  TIFFGetFieldDefaulted(tiff, TIFFTAG_BITSPERSAMPLE, &depth);
  // Such samples are measurements: no mapping to 8 bits suits them all.
  if (depth > 16 || (format != SAMPLEFORMAT_UINT && format != SAMPLEFORMAT_VOID))
    return comd_image_fail(
        info, COMD_IMAGE_UNSUPPORTED, "a TIFF with signed, floating-point or 32-bit samples");
  TIFFRGBAImage image;
  char message[1024] = "";
  if (!TIFFRGBAImageBegin(&image, tiff, 1, message))
    return comd_image_fail(info, COMD_IMAGE_UNSUPPORTED, message);
  comd_metadata metadata = {.orientation = image.orientation};
  comd_image_status status = comd_canvas_begin(canvas, image.width, image.height, &metadata, info);
  describe_samples(&image, info);
  if (status == COMD_IMAGE_OK && (canvas->rgb != NULL || canvas->samples != NULL))
    status = read_pixels(&image, canvas, info);
  TIFFRGBAImageEnd(&image);
  return status;
}

comd_image_status comd_tiff_read(
    const uint8_t *bytes, size_t count, comd_canvas *canvas, comd_image_info *info) {
  struct source source = {.bytes = bytes, .count = count};
  TIFFOpenOptions *options = TIFFOpenOptionsAlloc();
  if (options == NULL) return COMD_IMAGE_NO_MEMORY;
  TIFFOpenOptionsSetMaxSingleMemAlloc(
      options, pixel_bytes_max * (canvas->rgb_count / 3) + count + spare_bytes);
  TIFFOpenOptionsSetErrorHandlerExtR(options, note, info);
  TIFFOpenOptionsSetWarningHandlerExtR(options, note, NULL);
  comd_image_set_message(info, "TIFF data that libtiff cannot decode");
  TIFF *tiff = TIFFClientOpenExt(
      "TIFF", "rm", &source, take, refuse_writing, seek, close_nothing, size, NULL, NULL, options);
  TIFFOpenOptionsFree(options);
  if (tiff == NULL) return COMD_IMAGE_DAMAGED;
  comd_image_status status = read_page(tiff, canvas, info);
  TIFFClose(tiff);
  return status;
}
