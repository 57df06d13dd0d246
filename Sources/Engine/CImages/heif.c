// Reads the primary image of a HEIC or AVIF file with libheif, which applies the file's rotation.
// The library is optional and loaded at first use, so the few parts of its ABI are declared here.
#include "images.h"

#include <dlfcn.h>
#include <pthread.h>

typedef struct {
  int code, subcode; // 0: success
  const char *message;
} heif_error;

enum { colorspace_rgb = 1, chroma_rgba = 11, channel_interleaved = 10 };
enum { error_unsupported_feature = 4 };
// Bounds the sizes that the file declares. HEIFContainer.swift checks those that are decoded.
enum { edge_max = 16384 };

static struct {
  void *(*context_alloc)(void);
  void (*context_free)(void *context);
  void (*context_set_maximum_image_size_limit)(void *context, int edge);
  heif_error (*context_read_from_memory_without_copy)(
      void *context, const void *bytes, size_t count, const void *options);
  heif_error (*context_get_primary_image_handle)(void *context, void **handle);
  int (*image_handle_get_width)(const void *handle);
  int (*image_handle_get_height)(const void *handle);
  int (*image_handle_is_premultiplied_alpha)(const void *handle);
  void (*image_handle_release)(const void *handle);
  heif_error (*decode_image)(
      const void *handle, void **image, int colorspace, int chroma, const void *options);
  int (*image_get_width)(const void *image, int channel);
  int (*image_get_height)(const void *image, int channel);
  uint8_t *(*image_get_plane)(void *image, int channel, int *row_bytes);
  void (*image_release)(const void *image);
  heif_error (*init)(void *options);
} heif;
static int is_loaded;

static void load(void) {
  void *library = dlopen("libheif.so.1", RTLD_NOW | RTLD_LOCAL);
#define FOUND(name) (*(void **)&heif.name = dlsym(library, "heif_" #name))
  is_loaded = library && FOUND(context_alloc) && FOUND(context_free) &&
              FOUND(context_set_maximum_image_size_limit) &&
              FOUND(context_read_from_memory_without_copy) &&
              FOUND(context_get_primary_image_handle) && FOUND(image_handle_get_width) &&
              FOUND(image_handle_get_height) && FOUND(image_handle_is_premultiplied_alpha) &&
              FOUND(image_handle_release) && FOUND(decode_image) && FOUND(image_get_width) &&
              FOUND(image_get_height) && FOUND(image_get_plane) && FOUND(image_release) &&
              FOUND(init);
  // Loads the codecs; one that is missing is reported with the first image that needs it.
  if (is_loaded) heif.init(NULL);
}

int comd_heif_is_installed(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, load);
  return is_loaded;
}

static comd_image_status checked(heif_error error, comd_image_info *info) {
  if (error.code == 0) return COMD_IMAGE_OK;
  return comd_image_fail(
      info, error.code == error_unsupported_feature ? COMD_IMAGE_UNSUPPORTED : COMD_IMAGE_DAMAGED,
      error.message ? error.message : "data that libheif cannot decode");
}

static comd_image_status read_pixels(
    const void *handle, const comd_canvas *canvas, comd_image_info *info) {
  void *image = NULL;
  comd_image_status status =
      checked(heif.decode_image(handle, &image, colorspace_rgb, chroma_rgba, NULL), info);
  if (status != COMD_IMAGE_OK) return status;
  int row_bytes, is_premultiplied = heif.image_handle_is_premultiplied_alpha(handle);
  uint8_t *row = heif.image_get_plane(image, channel_interleaved, &row_bytes);
  if (row == NULL || (uint32_t)heif.image_get_width(image, channel_interleaved) != info->width ||
      (uint32_t)heif.image_get_height(image, channel_interleaved) != info->height) {
    status = comd_image_fail(info, COMD_IMAGE_DAMAGED, "a size that differs from the header");
  } else {
    for (size_t y = 0; y < info->height; y++, row += row_bytes) {
      for (size_t x = 0; is_premultiplied && x < info->width; x++)
        comd_blend_premultiplied(row + 4 * x);
      comd_canvas_put(canvas, 0, y, row, info->width, 4);
    }
  }
  heif.image_release(image);
  return status;
}

comd_image_status comd_heif_read(
    const uint8_t *bytes, size_t count, comd_canvas *canvas, comd_image_info *info) {
  if (!comd_heif_is_installed())
    return comd_image_fail(info, COMD_IMAGE_UNSUPPORTED, "HEIC or AVIF, without libheif");
  void *context = heif.context_alloc(), *handle = NULL;
  if (context == NULL) return COMD_IMAGE_NO_MEMORY;
  heif.context_set_maximum_image_size_limit(context, edge_max);
  comd_image_status status =
      checked(heif.context_read_from_memory_without_copy(context, bytes, count, NULL), info);
  if (status == COMD_IMAGE_OK)
    status = checked(heif.context_get_primary_image_handle(context, &handle), info);
  if (status == COMD_IMAGE_OK) {
    status = comd_canvas_begin(
        canvas, heif.image_handle_get_width(handle), heif.image_handle_get_height(handle),
        &(comd_metadata){0}, info);
    if (status == COMD_IMAGE_OK && canvas->rgb != NULL) status = read_pixels(handle, canvas, info);
    heif.image_handle_release(handle);
  }
  heif.context_free(context);
  return status;
}
