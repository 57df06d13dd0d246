#include <zmq.h>
// Wakes a thread out of zmq_poll; Swift's Glibc module does not have it.
#include <sys/eventfd.h>
// Anonymous memory that another process can open; glibc declares it only with GNU extensions.
#include <linux/memfd.h>
int memfd_create(const char *name, unsigned int flags);
