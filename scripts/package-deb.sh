#!/usr/bin/env bash
# Builds a Debian package from a release build, for machines without Swift. It can be installed on
# the Debian release that built it, and on later ones. Usage: package-deb.sh COMD [FOLDER]
set -euo pipefail
umask 022
build=$(realpath "$1")
folder=$(realpath -m "${2:-.}")
cd "$(dirname "$0")/.."
for tool in chrpath dpkg-shlibdeps; do
  command -v "$tool" >/dev/null || {
    echo "package-deb: $tool is missing: apt install chrpath dpkg-dev" >&2
    exit 1
  }
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/debian/comd
comd=$root/usr/bin/comd
library=$root/usr/lib/comd
share=$root/usr/share
licenses=$share/doc/comd/licenses
mkdir -p "$root"/{DEBIAN,usr/bin} "$library" "$licenses" "$folder"

# The binary must load this package's Swift libraries, not those of an installed toolchain, whose
# version may differ.
cp "$build" "$comd"
swift=$(dirname "$(ldd "$comd" | awk '/libswiftCore/ { print $3 }')")
ldd "$comd" | awk -v folder="$swift/" 'index($3, folder) == 1 { print $3 }' |
  xargs install -m 644 -t "$library"
chrpath -r '$ORIGIN/../lib/comd' "$comd" >/dev/null
strip --strip-unneeded "$comd" "$library"/*

# Use the binary's timestamp for all files, so that the package is reproducible.
touch -r "$build" "$comd"
SOURCE_DATE_EPOCH=$(stat -c %Y "$build")
export SOURCE_DATE_EPOCH

put() { install -D -m 644 /dev/stdin "$1"; }
scripts/manual.py --comd "$comd" | gzip -9n | put "$share/man/man1/comd.1.gz"
"$comd" --generate-completion-script bash | put "$share/bash-completion/completions/comd"
"$comd" --generate-completion-script zsh | put "$share/zsh/vendor-completions/_comd"
"$comd" --generate-completion-script fish | put "$share/fish/vendor_completions.d/comd.fish"
install -D -m 644 -t "$root/usr/lib/systemd/system" deploy/systemd/*.service
put "$root/usr/lib/sysusers.d/comd.conf" <deploy/debian/comd.sysusers
install -D -m 644 -t "$root/usr/lib/python3/dist-packages/comd" python/comd/{*.py,py.typed}
install -m 755 -t "$root/DEBIAN" deploy/debian/{postinst,prerm}

install -m 644 -t "$share/doc/comd" {README,CHANGELOG,ARCHITECTURE,CONTRIBUTING,SECURITY}.md
# The documentation and the files that it links to, except the sources.
cp -r --parents docs deploy Examples "$share/doc/comd"
chmod -R u=rwX,go=rX "$share/doc/comd"
put "$share/doc/comd/copyright" <deploy/debian/copyright
scripts/licenses.sh "$build" "$licenses"

# dpkg-shlibdeps finds the packages whose libraries are needed. Its warnings are about Swift's
# libraries, whose names have no versions.
cd "$work"
printf 'Source: comd\n\nPackage: comd\nArchitecture: any\n' >debian/control
depends=$(dpkg-shlibdeps -O --ignore-missing-info -l"$library" "$comd" "$library"/* 2>warnings) || {
  cat warnings >&2
  exit 1
}
version=$("$comd" --version)
# libcurl only recommends ca-certificates, but the Hugging Face Hub and HTTPS endpoints need it.
cat >"$root/DEBIAN/control" <<END
Package: comd
Version: ${version#comd }
Architecture: $(dpkg --print-architecture)
Maintainer: comd maintainers <comd@localhost>
Installed-Size: $(du -sk --apparent-size "$root/usr" | cut -f1)
Depends: ${depends#shlibs:Depends=}, ca-certificates
Suggests: libopenblas0, libheif1, python3
Section: science
Priority: optional
Description: distill a large vision-language model into a small one
 From images and a prompt, comd trains a student for a task, or labels a folder.
 It also runs competitive distillation, with a judge and an augmentor.
 A run uses one machine or many, and continues when one of them fails.
END
dpkg-deb --build --root-owner-group "$root" "$folder"
