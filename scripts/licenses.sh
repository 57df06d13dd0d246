#!/usr/bin/env bash
# Collects the licenses of the code in the program and in Swift's runtime libraries.
# usage: licenses.sh COMD FOLDER
set -euo pipefail
swift=$(dirname "$(ldd "$1" | awk '/libswiftCore/ { print $3 }')")
folder=$(realpath -m "$2")
cd "$(dirname "$0")/.."
put() { install -D -m 644 /dev/stdin "$folder/$1"; }
put comd <LICENSE
put swift <"$swift/../../../share/swift/LICENSE.txt"
# Foundation contains ICU, but the toolchain does not have its license.
cat /usr/share/doc/libicu[0-9]*/copyright | put icu
put stb </usr/share/doc/libstb-dev/copyright
put dygraphs <Sources/CommandLine/CPages/files/dygraph.LICENSE.txt
put llhttp <.build/shipped/checkouts/swift-nio/Sources/CNIOLLHTTP/LICENSE
shopt -s nullglob
for dependency in .build/shipped/checkouts/*; do
  cat "$dependency"/{LICENSE,NOTICE}* | put "${dependency##*/}"
done
echo "Yams contains LibYAML: Copyright 2006-2020 Kirill Simonov, same license." >>"$folder/Yams"
