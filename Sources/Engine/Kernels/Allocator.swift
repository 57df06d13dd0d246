import CComdKernels

/// Makes the C library keep freed memory for reuse; for processes that exchange large messages.
///
/// By default it returns the memory of each message to the operating system, and the next message
/// pays a page fault for every page: a third of the time of a 20 MiB all-reduce.
public func keepFreedMemory() { ck_keep_freed_memory() }
