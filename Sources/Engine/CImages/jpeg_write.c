#include "images.h"

#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>

#include <jpeglib.h>

struct errors {
  struct jpeg_error_mgr base;
  jmp_buf back;
};

static void error_exit(j_common_ptr common) {
  longjmp(((struct errors *)common->err)->back, 1);
}

comd_image_status comd_jpeg_encode(
    const uint8_t *rgb, uint32_t width, uint32_t height, int quality, uint8_t *jpeg,
    size_t *jpeg_count) {
  struct jpeg_compress_struct encoder;
  struct errors errors;
  // libjpeg allocates another buffer if this one is too small.
  unsigned char *buffer = jpeg;
  unsigned long count = *jpeg_count;
  encoder.err = jpeg_std_error(&errors.base);
  errors.base.error_exit = error_exit;
  if (setjmp(errors.back)) {
    jpeg_destroy_compress(&encoder);
    return COMD_IMAGE_NO_MEMORY;
  }
  jpeg_create_compress(&encoder);
  jpeg_mem_dest(&encoder, &buffer, &count);
  encoder.image_width = width;
  encoder.image_height = height;
  encoder.input_components = 3;
  encoder.in_color_space = JCS_RGB;
  jpeg_set_defaults(&encoder);
  jpeg_set_quality(&encoder, quality, TRUE);
  if (quality >= 90) encoder.comp_info[0].h_samp_factor = encoder.comp_info[0].v_samp_factor = 1;
  jpeg_start_compress(&encoder, TRUE);
  while (encoder.next_scanline < height) {
    JSAMPROW row = (JSAMPROW)(rgb + (size_t)encoder.next_scanline * width * 3);
    jpeg_write_scanlines(&encoder, &row, 1);
  }
  jpeg_finish_compress(&encoder);
  jpeg_destroy_compress(&encoder);
  if (buffer != jpeg) {
    free(buffer);
    return COMD_IMAGE_OVER_LIMIT;
  }
  *jpeg_count = count;
  return COMD_IMAGE_OK;
}
