#!/usr/bin/env bash
# Cross-compiles comd for arm64, and checks it under QEMU: the kernels against their references, and
# the program against this machine's. Needs root. Usage: arm64.sh COMD [OPTION-OF-arm64.py...]
set -euo pipefail
comd=$(realpath "$1")
cd "$(dirname "$0")/.."
root=$PWD/.build/arm64/root
products=.build/aarch64-unknown-linux-gnu/release

for product in comd comdPackageTests; do
  scripts/arm64-root.sh env COMD_TEST_TARGETS=Kernels swift build --destination /arm64.json \
    --only-use-versions-from-resolved-file -c release -Xswiftc -enable-testing \
    -debug-info-format none --product $product
done
scripts/arm64-root.sh scripts/kernel_throughput.py
# This processor has dot products, so the tests cover the portable kernels and both NEON sets.
scripts/arm64-root.sh qemu-aarch64 -cpu neoverse-n1 $products/comdPackageTests.xctest \
  --testing-library swift-testing

# comd starts its own workers, so the kernel has to hand arm64 programs to QEMU. From Linux 6.7 on,
# that can be set for a user namespace alone. Workers inherit no variables, so a script sets them.
cat >"$root/emulator" <<END
#!/bin/sh
exec "$root/usr/bin/qemu-aarch64" -L "$root" -cpu "\${QEMU_CPU:-neoverse-n1}" "\$@"
END
chmod +x "$root/emulator"
rule=$(sed "s|:/usr/bin/.*|:$root/emulator:|" "$root/usr/share/qemu/binfmt.d/qemu-aarch64.conf")
unshare --user --map-root-user --mount bash -e -c '
  mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
  echo "$0" >/proc/sys/fs/binfmt_misc/register
  exec "$@"' "$rule" \
  .build/venv-test/bin/python scripts/arm64.py --comd "$comd" --arm64 "$root/comd/$products/comd" \
  "${@:2}"
