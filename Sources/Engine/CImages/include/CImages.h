#ifndef C_IMAGES_H
#define C_IMAGES_H

#include <stddef.h>
#include <stdint.h>

// Decodes images into 8-bit RGB as Pillow does: rotated by EXIF orientation, with transparency
// blended with white. libjpeg-turbo and libpng report errors by longjmp, which never leaves these
// functions.

typedef enum {
  COMD_IMAGE_JPEG,
  COMD_IMAGE_PNG,
  COMD_IMAGE_WEBP,
  COMD_IMAGE_TIFF,
  COMD_IMAGE_BMP,
  COMD_IMAGE_GIF,
  COMD_IMAGE_HEIF, // HEIC and AVIF
} comd_image_format;

// Whether libheif can be loaded; COMD_IMAGE_HEIF needs it.
int comd_heif_is_installed(void);

typedef enum {
  COMD_IMAGE_OK = 0,
  COMD_IMAGE_TRUNCATED,  // the bytes end before the image does
  COMD_IMAGE_DAMAGED,    // `message` says how, mostly in the library's own words
  COMD_IMAGE_OVER_LIMIT, // more pixels than allowed
  COMD_IMAGE_NO_MEMORY,
  COMD_IMAGE_UNSUPPORTED, // a variant of the format that is not decoded; `message` says which
} comd_image_status;

typedef struct {
  uint32_t width; // of the upright image
  uint32_t height;
  // Before scaled decoding.
  uint32_t full_width, full_height;
  // Set by comd_image_decode for an upright, opaque, undamaged JPEG or PNG of at most 8 bits in RGB
  // or grey, from which other decoders read these pixels, too.
  int is_plain;
  // Only a PNG or TIFF in RGB or grey has these. If one is set, comd_image_decode_samples reads it.
  int has_16_bits, has_alpha;
  // For such a file: whether its colours are multiplied by alpha, and whether 0 is white.
  int is_premultiplied, is_inverted;
  char message[200];
} comd_image_info;

// Reads the size of an image, at least 1 × 1, without allocating memory for its pixels. `info` is
// filled on success; `info->message` when damaged.
//
// Unless `side_min` is 0, a JPEG is scaled by 1/2, 1/4 or 1/8 as it is decoded, as far as both
// sides keep that many pixels.
comd_image_status comd_image_size(
    comd_image_format format, const uint8_t *bytes, size_t count, uint32_t side_min,
    uint64_t pixels_max, comd_image_info *info);

// Decodes into `rgb`, (height, width, 3), which must hold `rgb_count` = 3 · width · height bytes
// for the size that comd_image_size gave; anything else is COMD_IMAGE_DAMAGED.
comd_image_status comd_image_decode(
    comd_image_format format, const uint8_t *bytes, size_t count, uint32_t side_min, uint8_t *rgb,
    size_t rgb_count, comd_image_info *info);

// Reads a PNG or TIFF into `rgba`, (height, width, 4), upright but otherwise as it is stored: the
// colours keep their 8 or 16 bits, and are not blended. Alpha is reduced to 8 bits. `pixel_count`
// is width · height for the size that comd_image_size gave.
comd_image_status comd_image_decode_samples(
    comd_image_format format, const uint8_t *bytes, size_t count, uint16_t *rgba,
    size_t pixel_count, comd_image_info *info);

// Encodes (height, width, 3) RGB as PNG into `png`, which has a capacity of `*png_count` bytes;
// sets `*png_count` to the encoded size. If `png` is NULL, only sets `*png_count` to a sufficient
// capacity.
comd_image_status comd_png_encode(
    const uint8_t *rgb, uint32_t width, uint32_t height, uint8_t *png, size_t *png_count);

// Encodes (height, width, 3) RGB as JPEG of a quality from 1 to 100 into `jpeg`, which has a
// capacity of `*jpeg_count` bytes; sets `*jpeg_count` to the encoded size. COMD_IMAGE_OVER_LIMIT if
// that is more than the capacity. From quality 90 on, chroma is not subsampled.
comd_image_status comd_jpeg_encode(
    const uint8_t *rgb, uint32_t width, uint32_t height, int quality, uint8_t *jpeg,
    size_t *jpeg_count);

// For each of `positions` output pixels or rows: the source pixels or rows that are summed, and
// their weights. Weights are fixed-point numbers with COMD_RESAMPLE_BITS fractional bits.
enum { COMD_RESAMPLE_BITS = 22 };

typedef struct {
  size_t positions;
  size_t stride;           // of `weights`
  const int32_t *starts;   // (positions)
  const int32_t *counts;   // (positions), at most `stride`
  const int32_t *weights;  // (positions, stride)
} comd_taps;

// (height, width, 3) to (height, positions, 3).
void comd_resample_across(
    uint8_t *target, const uint8_t *source, size_t width, size_t height, const comd_taps *taps);

// Rows of `row_bytes` to (positions, row_bytes).
void comd_resample_down(
    uint8_t *target, const uint8_t *source, size_t row_bytes, const comd_taps *taps);

// (pixels, 3) to (3, pixels); values are looked up in their channel's row of `levels`, (3, 256).
void comd_planes(float *target, const uint8_t *rgb, size_t pixels, const float *levels);

#endif
