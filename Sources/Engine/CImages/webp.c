#include "images.h"

#include <stdlib.h>
#include <string.h>

#include <webp/decode.h>

typedef struct {
  const uint8_t *data; // NULL if there is none
  size_t count;
} part;

// The data of the file's first chunk of this name.
static part find_chunk(const uint8_t *bytes, size_t count, const char *name) {
  // "RIFF", length, "WEBP"; then chunks: name, length, data, a byte more if the length is odd.
  for (size_t place = 12; place < count && count - place >= 8;) {
    size_t length = comd_little_endian(bytes + place + 4, 4);
    if (length > count - place - 8) break;
    if (memcmp(bytes + place, name, 4) == 0)
      return (part){.data = bytes + place + 8, .count = length};
    place += 8 + length + (length & 1);
  }
  return (part){.data = NULL};
}

static comd_image_status failure(VP8StatusCode code, comd_image_info *info) {
  switch (code) {
  case VP8_STATUS_OUT_OF_MEMORY: return COMD_IMAGE_NO_MEMORY;
  case VP8_STATUS_NOT_ENOUGH_DATA: case VP8_STATUS_SUSPENDED: return COMD_IMAGE_TRUNCATED;
  default:
    return comd_image_fail(info, COMD_IMAGE_DAMAGED, "WebP data that libwebp cannot decode");
  }
}

// Decodes one still image of the size in `features`, with its first pixel at (x, y).
static comd_image_status read_still(
    part still, const WebPBitstreamFeatures *features, size_t x, size_t y,
    const comd_canvas *canvas, comd_image_info *info) {
  size_t width = features->width, height = features->height;
  int channels = features->has_alpha ? 4 : 3;
  WebPDecoderConfig config;
  if (!WebPInitDecoderConfig(&config)) return COMD_IMAGE_NO_MEMORY;
  uint8_t *pixels = malloc(width * height * channels);
  if (pixels == NULL) return COMD_IMAGE_NO_MEMORY;
  config.output.colorspace = features->has_alpha ? MODE_RGBA : MODE_RGB;
  config.output.is_external_memory = 1;
  config.output.u.RGBA = (WebPRGBABuffer){
      .rgba = pixels, .stride = (int)width * channels, .size = width * height * channels};
  VP8StatusCode code = WebPDecode(still.data, still.count, &config);
  if (code == VP8_STATUS_OK)
    for (size_t row = 0; row < height; row++)
      comd_canvas_put(canvas, x, y + row, pixels + row * width * channels, width, channels);
  free(pixels);
  return code == VP8_STATUS_OK ? COMD_IMAGE_OK : failure(code, info);
}

// Reads the first frame of an animation, as Pillow does. It may cover only a part of the canvas.
static comd_image_status read_first_frame(
    part file, const WebPBitstreamFeatures *whole, const comd_canvas *canvas,
    comd_image_info *info) {
  // The frame's position in units of two pixels, its size, duration and blending; then its own
  // chunks.
  enum { header = 16 };
  part frame = find_chunk(file.data, file.count, "ANMF");
  if (frame.data == NULL || frame.count < header) return COMD_IMAGE_TRUNCATED;
  part still = {.data = frame.data + header, .count = frame.count - header};
  uint64_t x = 2 * comd_little_endian(frame.data, 3);
  uint64_t y = 2 * comd_little_endian(frame.data + 3, 3);
  WebPBitstreamFeatures features;
  VP8StatusCode code = WebPGetFeatures(still.data, still.count, &features);
  if (code != VP8_STATUS_OK) return failure(code, info);
  if (features.has_animation || x + features.width > (uint64_t)whole->width ||
      y + features.height > (uint64_t)whole->height)
    return comd_image_fail(info, COMD_IMAGE_DAMAGED, "a frame that does not fit the image");
  memset(canvas->rgb, 255, canvas->rgb_count);
  return read_still(still, &features, x, y, canvas, info);
}

comd_image_status comd_webp_read(
    const uint8_t *bytes, size_t count, comd_canvas *canvas, comd_image_info *info) {
  // Checked here, because a truncated animation may still have its whole first frame.
  if (count < 12 || comd_little_endian(bytes + 4, 4) > count - 8) return COMD_IMAGE_TRUNCATED;
  WebPBitstreamFeatures features;
  VP8StatusCode code = WebPGetFeatures(bytes, count, &features);
  if (code != VP8_STATUS_OK) return failure(code, info);
  part exif = find_chunk(bytes, count, "EXIF"), xmp = find_chunk(bytes, count, "XMP ");
  comd_metadata metadata = {
      .exif = exif.data, .exif_count = exif.count, .xmp = xmp.data, .xmp_count = xmp.count};
  comd_image_status status =
      comd_canvas_begin(canvas, features.width, features.height, &metadata, info);
  if (status != COMD_IMAGE_OK || canvas->rgb == NULL) return status;
  part file = {.data = bytes, .count = count};
  return features.has_animation ? read_first_frame(file, &features, canvas, info)
                                : read_still(file, &features, 0, 0, canvas, info);
}
