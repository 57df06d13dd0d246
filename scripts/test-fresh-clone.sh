#!/usr/bin/env bash
# Clones HEAD into a minimal Debian 12 that has only git, make and Swift, and times `make demo` and
# `make test` there. Needs root.
#
# usage: test-fresh-clone.sh ROOT [FOLDER...]
#
# ROOT is a folder that does not exist yet. It receives the system, and is kept for inspection.
# Each FOLDER is visible in it at the same path, such as a mirror that /etc/gitconfig names.
set -euo pipefail
root=$(realpath -m "$1")
shift
cd "$(dirname "$0")/.."
if [ -e "$root" ]; then
  echo "$root exists; remove it, or name another folder" >&2
  exit 1
fi
toolchain=$(dirname "$(dirname "$(realpath "$(command -v swift)")")")
if [ "$toolchain" = /usr ]; then
  echo "Swift is installed in /usr; put a toolchain in a folder of its own first on PATH" >&2
  exit 1
fi
clone=${CLONE:-/root/comd}

# Swift's programs do not start without these libraries. There is no compiler, header or Python.
swift_libraries=libcurl4,libncurses6,libsqlite3-0,libxml2
mkdir -p "$root"
unshare --mount debootstrap --variant=minbase \
  --include="git,make,ca-certificates,$swift_libraries" bookworm "$root" >"$root.log"
# The system reaches the network as this machine does.
for file in /etc/hosts /etc/resolv.conf /etc/gitconfig /usr/local/share/ca-certificates; do
  if [ -e $file ]; then cp -rL --parents $file "$root"; fi
done
chroot "$root" update-ca-certificates >>"$root.log" 2>&1
git clone --quiet --no-hardlinks . "$root$clone"

# `enter COMMAND` runs a command in the clone. Its mounts and processes end with it.
{
  echo '#!/usr/bin/env bash'
  declare -p root toolchain clone
  echo "shared=($(printf '%q ' "$toolchain" "$@"))"
  cat <<'END'
set -e
if [ $$ != 1 ]; then exec unshare --pid --fork --kill-child --mount-proc="$root/proc" "$0" "$@"; fi
mount --rbind /dev "$root/dev"
mount --rbind /sys "$root/sys"
for folder in "${shared[@]}"; do mount --mkdir --bind -o ro "$folder" "$root$folder"; done
mount --rbind "$root" "$root"
# The shell stays, because a namespace's first process has to reap the orphans.
chroot "$root" env -i HOME=/root PATH="$toolchain/bin:/usr/sbin:/usr/bin" \
  bash -c "cd $clone && $1"
exit
END
} >"$root/enter"
chmod +x "$root/enter"

for target in build demo test; do
  SECONDS=0
  if ! "$root/enter" "make $target" >"$root/$target.log" 2>&1; then
    tail -n 40 "$root/$target.log"
    echo "make $target failed after $SECONDS s; see $root/$target.log" >&2
    exit 1
  fi
  echo "make $target: $((SECONDS / 60)) min $((SECONDS % 60)) s"
done
