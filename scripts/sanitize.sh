#!/usr/bin/env bash
# Tests the modules that use pointers under AddressSanitizer, and those that use threads under
# ThreadSanitizer. Separate build folders keep the release build intact.
set -euo pipefail
cd "$(dirname "$0")/.."
export ASAN_OPTIONS=detect_leaks=0
# With --test-product, only what the targets in COMD_TEST_TARGETS depend on is compiled.
common=(-c release -Xswiftc -enable-testing --disable-xctest --test-product comdPackageTests
  -Xswiftc -gline-tables-only -Xcc -gline-tables-only)
export COMD_TEST_TARGETS='Kernels|Formats|Transformer|WireFormat|Transport|HTTP'
swift test "${common[@]}" --sanitize=address --scratch-path .build-address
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
quick='Transport|Store|CoordinatorRuntime|WorkerRuntime|BlobStore|PromptEncoding|HTTP|Inference'
quick+='|ChatServer|Dashboard'
# These count requests, and one that waits 5 s for a CPU is sent twice.
counting=Endpoints
# These occupy all threads for minutes, so that tests beside them would time out.
busy='Kernels|Transformer|Formats'
# Of the recipes' tests, only these run a coordinator with its threads and sockets.
runs='RecipesTests\.(WholeRun|ServedTeacher)'
COMD_TEST_TARGETS="$quick|$counting|$busy|Recipes"
for group in "$quick|$runs" "$counting" "$busy"; do
  swift test "${thread[@]}" --filter "^($group)Tests"
done
