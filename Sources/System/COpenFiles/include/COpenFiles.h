#ifndef COMD_COPENFILES_H
#define COMD_COPENFILES_H

// How many files this process may have open, and how many of them may be accepted connections.
//
// Neither libzmq nor the HTTP server has a limit of its own. Without one, a thousand idle
// connections take every file that the process may open, and it ends when it needs one itself.
// This module therefore defines `accept` and `accept4` in place of the C library's: after
// `co_raise_open_files`, a connection beyond the limit is closed at once, and its peer may try
// again.

/// Raises the number of files that this process may have open, as far as the system lets it, and
/// from then on keeps a part of them free of connections. Both concern the whole process, so only
/// a program's `main` calls it.
void co_raise_open_files(void);

/// Accepted connections get only descriptors below this number. The system assigns the lowest free
/// descriptor, so a quarter of them stays available for the process's own files.
int co_connections_end(void);

#endif
