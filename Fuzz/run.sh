#!/bin/sh
# Runs each fuzz target for SECONDS, with the golden files as the seed corpus.
# usage: Fuzz/run.sh [SECONDS] [TARGET...]      (60 seconds, all targets)
# Failing inputs are saved in Fuzz/.build/crashes. Pass one to the target's binary to reproduce it.
set -eu
cd "$(dirname "$0")"
seconds=${1:-60}
[ $# -gt 0 ] && shift
[ $# -gt 0 ] || set -- FuzzGGUF FuzzSafetensors FuzzTokenizer FuzzImages FuzzWire \
  FuzzHTTP FuzzChat
fixtures=../Tests/Fixtures/Formats

# Swift's own crash reports hang under libFuzzer.
export SWIFT_BACKTRACE=enable=no
export LSAN_OPTIONS=suppressions="$PWD/leaks.txt":print_suppressions=0
# With two -sanitize options, swiftc drops the coverage instrumentation that the first implies.
swift build -c release --sanitize=fuzzer --sanitize=address \
  -Xswiftc -sanitize-coverage=edge,inline-8bit-counters,trace-cmp -Xswiftc -enable-testing
mkdir -p .build/crashes
for target in "$@"; do
  case $target in
  FuzzGGUF) seeds=$(find $fixtures -name '*.gguf') ;;
  FuzzSafetensors) seeds=$(find $fixtures -name '*.safetensors' -size -16k) ;;
  FuzzTokenizer) seeds=$(find $fixtures -name '*.json' ! -name '*golden*' ! -name 'unicode*') ;;
  FuzzImages) seeds=$(find $fixtures/images -type f ! -name '*.json' ! -name '*.safetensors') ;;
  FuzzWire) seeds= ;;
  FuzzHTTP | FuzzChat) seeds=$(find seeds/"$target" -type f) ;;
  *) echo "unknown target $target" >&2; exit 2 ;;
  esac
  corpus=.build/corpus/$target
  mkdir -p "$corpus"
  for seed in $seeds; do cp "$seed" "$corpus/seed-$(echo "$seed" | tr / _)"; done
  echo "== $target, $seconds s"
  log=.build/$target.log
  if ! .build/release/"$target" "$corpus" -max_total_time="$seconds" -max_len=32768 -timeout=20 \
    -rss_limit_mb=4096 -print_final_stats=1 -verbosity=0 \
    -artifact_prefix=.build/crashes/"$target"- >"$log" 2>&1; then
    cat "$log"
    exit 1
  fi
  if grep -q 'instrumented for coverage' "$log"; then
    echo "$target was built without coverage instrumentation" >&2
    exit 1
  fi
  grep -E '^stat::' "$log"
done
