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

static comd_image_status read_pixels(
    TIFFRGBAImage *image, const comd_canvas *canvas, comd_image_info *info) {
  size_t width = image->width, height = image->height;
  if (!has_bounded_work(image->tif, width * height))
    return comd_image_fail(info, COMD_IMAGE_DAMAGED, "tiles or strips much larger than the image");
  uint16_t extra_count, *extras;
  TIFFGetFieldDefaulted(image->tif, TIFFTAG_EXTRASAMPLES, &extra_count, &extras);
  int alpha = extra_count > 0 ? extras[0] : EXTRASAMPLE_UNSPECIFIED;
  int is_grey = image->photometric <= PHOTOMETRIC_MINISBLACK;
  // libtiff would drop the transparency of these.
  if (alpha != EXTRASAMPLE_UNSPECIFIED && image->photometric != PHOTOMETRIC_RGB &&
      !(is_grey && image->bitspersample == 8))
    return comd_image_fail(
        info, COMD_IMAGE_UNSUPPORTED, "a TIFF with alpha that is neither RGB nor 8-bit grey");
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
  if (status == COMD_IMAGE_OK && canvas->rgb != NULL) status = read_pixels(&image, canvas, info);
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
