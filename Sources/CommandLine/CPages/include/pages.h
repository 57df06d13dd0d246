// The files of a run's web page, which are part of the program.
#include <stddef.h>

struct comd_page {
  const char *name;
  const unsigned char *bytes;
  size_t count;
};

// NULL after the last one.
const struct comd_page *comd_page_at(size_t place);
