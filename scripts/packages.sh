#!/usr/bin/env bash
# Installs missing Debian packages. Uses sudo when not root.
# usage: packages.sh [--missing] [PACKAGE...]      (default: those in packages.txt)
# With --missing, it only prints their names.
set -euo pipefail
cd "$(dirname "$0")/.."
only_print=false
[ "${1:-}" = --missing ] && only_print=true && shift
missing=()
while read -r package; do
  dpkg-query -W -f='${Status}' "$package" 2>/dev/null | grep -q 'install ok installed' ||
    missing+=("$package")
done < <(if [ $# -gt 0 ]; then printf '%s\n' "$@"; else grep -v '^#' packages.txt; fi)
[ ${#missing[@]} -eq 0 ] && exit 0
$only_print && echo "${missing[*]}" && exit 0
echo "installing: ${missing[*]}" >&2
as_root=""
if [ "$(id -u)" -ne 0 ]; then
  command -v sudo >/dev/null || {
    echo "not root, and sudo is missing; install these packages manually: ${missing[*]}" >&2
    exit 1
  }
  as_root=sudo
fi
$as_root apt-get update -q
$as_root env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends \
  "${missing[@]}"
