#!/usr/bin/env bash
# Compiles CKernels for this machine and for arm64, and checks under QEMU that their results are
# bit-identical.
set -euo pipefail
cd "$(dirname "$0")/.."
for tool in qemu-aarch64 aarch64-linux-gnu-gcc; do
  command -v "$tool" >/dev/null && continue
  echo "skipped: $tool is missing: apt install qemu-user gcc-aarch64-linux-gnu libc6-dev-arm64-cross"
  exit 0
done
kernels=Sources/Engine/CKernels
work=.build/arm64
mkdir -p "$work"
# Swift's clang, with the flags of Package.swift. The kernels take a minute, so they are kept.
compile() {
  local clang=(clang -O3 -Wall -Werror -fuse-ld=lld -I "$kernels/include" "${@:2}")
  if [ ! -e "$1.o" ] || [ -n "$(find "$kernels" -newer "$1.o")" ]; then
    "${clang[@]}" -r "$kernels"/*.c -o "$1.o"
  fi
  "${clang[@]}" -static "$1.o" scripts/kernel_digests.c -lm -o "$1"
}
compile "$work/native"
compile "$work/arm64" --target=aarch64-linux-gnu
"$work/native" >"$work/native.txt"
qemu-aarch64 "$work/arm64" >"$work/arm64.txt"
diff "$work/native.txt" "$work/arm64.txt"
echo "all $(wc -l <"$work/native.txt") results are bit-identical on $(uname -m) and arm64" \
  "($(qemu-aarch64 --version | sed -n 1p))"
