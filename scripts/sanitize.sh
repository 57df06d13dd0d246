#!/usr/bin/env bash
# Tests the modules that use pointers under AddressSanitizer, and those that use threads under
# ThreadSanitizer. Separate build folders keep the release build intact.
set -euo pipefail
cd "$(dirname "$0")/.."
export ASAN_OPTIONS=detect_leaks=0
common=(-c release -Xswiftc -enable-testing --disable-xctest
  -Xswiftc -gline-tables-only -Xcc -gline-tables-only)
swift test "${common[@]}" --sanitize=address --scratch-path .build-address \
  --filter '^(Kernels|Formats|Transformer|WireFormat|Transport|HTTP|Journal)Tests'
# THREAD_SANITIZER selects a lock that the sanitizer recognizes; see Locks/Mutex.swift.
mkdir -p .build-thread
cat >.build-thread/suppressions <<'END'
# Swift's shared empty array: the same value is written again.
race:_swiftEmptyArrayStorage
# NIO's EventLoopFuture.get(). If an unsafe continuation is resumed before its task has suspended,
# Swift's runtime synchronizes them without telling the sanitizer. See docs/log/release.md.
race:7NIOCore15EventLoopFutureC3get
END
export TSAN_OPTIONS="suppressions=$PWD/.build-thread/suppressions"
thread=("${common[@]}" -Xswiftc -DTHREAD_SANITIZER --sanitize=thread --scratch-path .build-thread)
swift test "${thread[@]}" --filter '^(Transport|Store|CoordinatorRuntime|WorkerRuntime)Tests' \
  --filter '^(BlobStore|PromptEncoding|HTTP|Inference|ChatServer|Dashboard)Tests'
# Apart from the others: these count requests, and one that waits 5 s for a CPU is sent twice.
swift test "${thread[@]}" --skip-build --filter '^EndpointsTests'
# These occupy all threads for minutes, so that tests beside them would time out.
swift test "${thread[@]}" --skip-build --filter '^(Kernels|Transformer|Formats)Tests'
