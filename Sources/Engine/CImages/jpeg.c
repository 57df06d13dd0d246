#include "images.h"

#include <setjmp.h>
#include <stdio.h>
#include <string.h>

#include <jpeglib.h>
// Message codes, which jpeglib.h does not define.
#include <jerror.h>

// A progressive file may have any number of scans over all pixels; real images have a dozen.
enum { scans_max = 200 };

struct errors {
  struct jpeg_error_mgr base;
  jmp_buf back;
  comd_image_status status;
  comd_image_info *info;
};

static void fail(j_common_ptr common, comd_image_status status, const char *message) {
  struct errors *errors = (struct errors *)common->err;
  errors->status = status;
  comd_image_set_message(errors->info, message);
  longjmp(errors->back, 1);
}

static void error_exit(j_common_ptr common) {
  char message[JMSG_LENGTH_MAX];
  common->err->format_message(common, message);
  int no_memory = common->err->msg_code == JERR_OUT_OF_MEMORY;
  fail(common, no_memory ? COMD_IMAGE_NO_MEMORY : COMD_IMAGE_DAMAGED, message);
}

// Ignores warnings, as Pillow does, unless the file ends before the last row.
static void emit_message(j_common_ptr common, int level) {
  j_decompress_ptr decoder = (j_decompress_ptr)common;
  if (level < 0) common->err->num_warnings++;
  if (level < 0 && common->err->msg_code == JWRN_JPEG_EOF &&
      (decoder->output_scanline == 0 || decoder->output_scanline < decoder->output_height))
    fail(common, COMD_IMAGE_TRUNCATED, "a truncated image file");
}

static void monitor_scans(j_common_ptr common) {
  if (common->is_decompressor && ((j_decompress_ptr)common)->input_scan_number > scans_max)
    fail(common, COMD_IMAGE_DAMAGED, "more than 200 scans");
}

// Like Pillow, treats every CMYK JPEG as inverted, as Adobe writes them: the stored value is
// 255 − ink, so RGB is colour · black / 255.
static void cmyk_row_to_rgb(const uint8_t *cmyk, uint8_t *rgb, size_t width) {
  for (size_t x = 0; x < width; x++) {
    unsigned black = cmyk[4 * x + 3];
    for (int c = 0; c < 3; c++)
      rgb[3 * x + c] = (uint8_t)(black - comd_multiply_255(255u - cmyk[4 * x + c], black));
  }
}

// EXIF and XMP, each in a segment that begins with its name.
static comd_metadata find_metadata(jpeg_saved_marker_ptr segment) {
  static const char exif[6] = "Exif\0", xmp[] = "http://ns.adobe.com/xap/1.0/";
  comd_metadata found = {.exif = NULL};
  for (; segment != NULL; segment = segment->next) {
    if (segment->data_length >= sizeof exif && found.exif == NULL &&
        memcmp(segment->data, exif, sizeof exif) == 0) {
      found.exif = segment->data;
      found.exif_count = segment->data_length;
    } else if (segment->data_length >= sizeof xmp && memcmp(segment->data, xmp, sizeof xmp) == 0) {
      found.xmp = segment->data;
      found.xmp_count = segment->data_length;
    }
  }
  return found;
}

static void read_pixels(j_decompress_ptr decoder, const comd_canvas *canvas) {
  size_t width = decoder->output_width, height = decoder->output_height;
  int is_cmyk = decoder->num_components == 4;
  decoder->out_color_space = is_cmyk ? JCS_CMYK : JCS_RGB;
  jpeg_start_decompress(decoder);
  if (decoder->output_width != width || decoder->output_height != height ||
      decoder->output_components != (is_cmyk ? 4 : 3))
    fail((j_common_ptr)decoder, COMD_IMAGE_DAMAGED, "an image size that changes within the file");
  JSAMPARRAY rows = decoder->mem->alloc_sarray(
      (j_common_ptr)decoder, JPOOL_IMAGE, decoder->output_width * decoder->output_components, 2);
  while (decoder->output_scanline < decoder->output_height) {
    size_t y = decoder->output_scanline;
    uint8_t *in_place = is_cmyk ? NULL : comd_canvas_row(canvas, y);
    JSAMPROW row = in_place ? in_place : rows[0];
    jpeg_read_scanlines(decoder, &row, 1);
    if (is_cmyk) cmyk_row_to_rgb(rows[0], rows[1], width);
    if (!in_place) comd_canvas_put(canvas, 0, y, rows[is_cmyk], width, 3);
  }
  jpeg_finish_decompress(decoder);
}

comd_image_status comd_jpeg_read(
    const uint8_t *bytes, size_t count, comd_canvas *canvas, comd_image_info *info) {
  struct jpeg_decompress_struct decoder;
  struct jpeg_progress_mgr progress = {.progress_monitor = monitor_scans};
  struct errors errors = {.status = COMD_IMAGE_OK, .info = info};
  decoder.err = jpeg_std_error(&errors.base);
  errors.base.error_exit = error_exit;
  errors.base.emit_message = emit_message;
  if (setjmp(errors.back)) {
    jpeg_destroy_decompress(&decoder);
    return errors.status;
  }
  jpeg_create_decompress(&decoder);
  decoder.progress = &progress;
  jpeg_mem_src(&decoder, bytes, count);
  jpeg_save_markers(&decoder, JPEG_APP0 + 1, 0xFFFF);
  jpeg_read_header(&decoder, TRUE);
  comd_metadata metadata = find_metadata(decoder.marker_list);
  // The rule of Pillow's `Image.draft`.
  uint32_t shorter =
      decoder.image_width < decoder.image_height ? decoder.image_width : decoder.image_height;
  while (canvas->side_min > 0 && decoder.scale_denom < 8 &&
         shorter / canvas->side_min >= 2 * decoder.scale_denom)
    decoder.scale_denom *= 2;
  jpeg_calc_output_dimensions(&decoder);
  comd_image_status status =
      comd_canvas_begin(canvas, decoder.output_width, decoder.output_height, &metadata, info);
  int is_transposed = comd_orientation(&metadata) >= 5;
  info->full_width = is_transposed ? decoder.image_height : decoder.image_width;
  info->full_height = is_transposed ? decoder.image_width : decoder.image_height;
  int is_plain = comd_orientation(&metadata) == 1 && !decoder.arith_code &&
                 (decoder.jpeg_color_space == JCS_YCbCr || decoder.num_components == 1);
  if (status == COMD_IMAGE_OK && canvas->rgb != NULL) read_pixels(&decoder, canvas);
  info->is_plain = is_plain && errors.base.num_warnings == 0;
  jpeg_destroy_decompress(&decoder);
  return status;
}
