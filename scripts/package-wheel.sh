#!/usr/bin/env bash
# Builds a wheel with the program, its shared libraries and their licenses. Needs the tools of
# requirements/wheel.txt on PATH. Usage: package-wheel.sh COMD FOLDER
set -euo pipefail
umask 022
build=$(realpath "$1")
folder=$(realpath -m "$2")
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r python/{comd,pyproject.toml,hatch_build.py} README.md "$work"
install -D --strip "$build" "$work/comd/bin/comd"
scripts/licenses.sh "$build" "$work/licenses"
cd "$work"

# Debian's copyright files refer to its folder of common licenses.
mkdir licenses/debian
cp -rL /usr/share/common-licenses licenses/debian
echo "Shared libraries in comd.libs, and the commands that download their sources:" >licenses/SOURCES
for library in $(ldd "$build" | awk '$3 ~ /^\// && $3 !~ /\/swift\// { print $3 }'); do
  package=$(dpkg-query -S "*/lib/$(uname -m)-linux-gnu/${library##*/}" | cut -d: -f1 | sort -u)
  # manylinux takes these from the user's system.
  case $package in libc6 | libgcc-s1 | libstdc++6 | zlib1g) continue ;; esac
  cp "/usr/share/doc/$package/copyright" "licenses/debian/$package"
  dpkg-query -W -f "${library##*/}: apt-get source \${source:Package}=\${source:Version}\n" \
    "$package" >>licenses/SOURCES
done

version=$("$build" --version)
SOURCE_DATE_EPOCH=$(stat -c %Y "$build")
export COMD_VERSION=${version#comd } SOURCE_DATE_EPOCH
hatchling build --target wheel
# The tag is that of the newest symbol version that the program or a library needs.
auditwheel repair --wheel-dir "$folder" dist/*.whl
