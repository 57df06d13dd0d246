#!/usr/bin/env bash
# Tests the modules that use pointers under AddressSanitizer, and those that use threads under
# ThreadSanitizer. Separate build folders keep the release build intact.
set -euo pipefail
cd "$(dirname "$0")/.."
export ASAN_OPTIONS=detect_leaks=0
# With --test-product, only what the targets in COMD_TEST_TARGETS depend on is compiled.
common=(-c release -Xswiftc -enable-testing --disable-xctest --test-product comdPackageTests
  -Xswiftc -gline-tables-only -Xcc -gline-tables-only)
export COMD_TEST_TARGETS='Kernels|Formats|Transformer|Wire|Server'
swift test "${common[@]}" --sanitize=address --scratch-path .build-address
# THREAD_SANITIZER selects a lock that the sanitizer recognizes; see Platform/Mutex.swift.
mkdir -p .build-thread
cat >.build-thread/suppressions <<'END'
# Swift's shared empty array: the same value is written again.
race:_swiftEmptyArrayStorage
# NIO's EventLoopFuture.get(). If an unsafe continuation is resumed before its task has suspended,
# Swift's runtime synchronizes them without telling the sanitizer.
race:7NIOCore15EventLoopFutureC3get
# swift-subprocess guards its process monitor with the standard Mutex, which the sanitizer misses.
race:Subprocess+Linux.swift
END
export TSAN_OPTIONS="suppressions=$PWD/.build-thread/suppressions"
thread=("${common[@]}" -Xswiftc -DTHREAD_SANITIZER --sanitize=thread --scratch-path .build-thread)
quick='Platform|Wire|Store|CoordinatorRuntime|WorkerRuntime|BlobStore|Backends|Server'
# These count requests, and one that waits 5 s for a CPU is sent twice.
counting=Clients
# These occupy all threads for minutes, so that tests beside them would time out.
busy='Kernels|Transformer|Formats'
# Of the remaining tests, only these run a coordinator or a dashboard in the same process.
runs='RecipesTests\.(WholeRun|ServedTeacher)|CommandLineTests\.StatusServer'
COMD_TEST_TARGETS="$quick|$counting|$busy|Recipes|CommandLine"
for group in "$quick|$runs" "$counting" "$busy"; do
  swift test "${thread[@]}" --filter "^($group)Tests"
done
