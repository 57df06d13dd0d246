// The files of Models/shapes, which are part of the program so that the tutorial needs no download.
#include <stddef.h>

struct comd_model_file {
  const char *path;  // like "teacher/config.json"
  const unsigned char *bytes;
  size_t count;
};

// NULL after the last one.
const struct comd_model_file *comd_model_file_at(size_t index);
