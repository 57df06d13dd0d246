#!/usr/bin/env bash
# Runs a command in a root of Debian unstable, which has Swift and comd's libraries for arm64, a
# cross-compiler and QEMU. The command starts in /comd, a copy of the sources. The root is made on
# first use and kept in .build/arm64. Needs root and 8 GB.
#
# usage: arm64-root.sh COMMAND...
#
# APT_OPTIONS is passed to `apt-get update`. A snapshot of the archive, whose Release file has
# expired, needs APT_OPTIONS='-o Acquire::Check-Valid-Until=false'.
set -euo pipefail
cd "$(dirname "$0")/.."
root=.build/arm64/root
scripts/packages.sh debootstrap rsync

# The mount of /proc and all processes end with the command.
inside() {
  unshare --pid --fork --kill-child --mount-proc="$root/proc" chroot "$root" \
    env -i HOME=/root DEBIAN_FRONTEND=noninteractive \
    PATH=/usr/sbin:/usr/bin:/usr/libexec/swift/bin "$@"
}

if [ ! -e $root/ready ]; then
  if [ ! -e $root/bootstrapped ]; then
    rm -rf --one-file-system $root
    mkdir -p $root
    unshare --mount debootstrap --variant=minbase sid $root >$root.log
    touch $root/bootstrapped
  fi
  cp /etc/hosts /etc/resolv.conf $root/etc
  inside dpkg --add-architecture arm64
  read -ra apt_options <<<"${APT_OPTIONS:-}"
  inside apt-get "${apt_options[@]}" update
  mapfile -t libraries < <(sed -n 's/^.*-dev$/&:arm64/p' packages.txt)
  inside apt-get install -y --no-install-recommends swiftlang swiftlang-dev git g++ llvm \
    python3 g++-aarch64-linux-gnu qemu-user libstdc++6:arm64 libxml2-16:arm64 "${libraries[@]}"
  # Swift's packages for arm64 conflict with those of the compiler, so they are only unpacked.
  inside bash -e -c 'cd /tmp
    apt-get download swiftlang:arm64 libswiftlang:arm64
    for package in *.deb; do dpkg-deb --extract $package /arm64; done
    ln -s /arm64/usr/lib/swift/linux/aarch64 /usr/lib/swift/linux/
    # Swift rejects the modules of a package if their path starts with that of the SDK.
    ln -s / /sdk
    # Debian lacks this library. Tests are linked with it, but use nothing of it.
    ar rc /arm64/usr/lib/swift/linux/lib_Testing_Foundation.a
    rm *.deb
    apt-get clean'
  touch $root/ready
fi

# The root gets a copy of the sources and of the resolved packages, so it needs no network.
[ -e .build/workspace-state.json ] || swift package resolve
mkdir -p $root/comd/.build
rsync -a --delete Package.swift Package.resolved Sources Tests Development Examples Models scripts \
  $root/comd
rsync -a --delete .build/{checkouts,repositories,workspace-state.json} $root/comd/.build

# The description of the target, for `swift build --destination`.
resources=/arm64/usr/libexec/swift/lib/swift
cat >$root/arm64.json <<END
{
  "version": 1,
  "target": "aarch64-unknown-linux-gnu",
  "sdk": "/sdk",
  "toolchain-bin-dir": "/usr/libexec/swift/bin",
  "extra-cc-flags": ["-fPIC"],
  "extra-cpp-flags": [],
  "extra-swiftc-flags": ["-sdk", "/sdk", "-resource-dir", "$resources", "-use-ld=lld"]
}
END
inside env --chdir=/comd "$@"
