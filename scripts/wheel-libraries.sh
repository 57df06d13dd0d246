#!/usr/bin/env bash
# Rebuilds three of Debian's libraries for the wheel, with only the features that comd uses. Debian's
# own builds need LDAP, Kerberos, SSH, RTMP, and a JBIG decoder under the GPL.
# usage: wheel-libraries.sh FOLDER      (the libraries go to FOLDER/lib; a rerun resumes)
set -euo pipefail
mkdir -p "$1"/{lib,apt/lists/partial}
cd "$1"

# The source packages of this system's repositories, without a change to its configuration.
apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) main' 'Origin: Debian' |
  sort -u >apt/sources.list
[ -s apt/sources.list ] || { echo "no Debian repository is known: run apt-get update" >&2 && exit 1; }
private=(-qq -o "Dir::Etc::SourceList=$PWD/apt/sources.list" -o Dir::Etc::SourceParts=-
  -o "Dir::State::Lists=$PWD/apt/lists" -o "Dir::Cache=$PWD/apt" -o "APT::Sandbox::User=$(id -un)")
apt-get "${private[@]}" update

# Unpacks the newest available version of a source package, with Debian's patches, into NAME/source.
fetch() {
  local version
  for version in $(apt-cache "${private[@]}" madison "$1" | awk '{ print $3 }' | sort -urV); do
    [ "$(cat "$1/version" 2>/dev/null)" = "$version" ] && return
    rm -rf download && mkdir download
    if (cd download && apt-get "${private[@]}" source --download-only "$1=$version"); then
      rm -rf "$1" && mkdir "$1" && mv download "$1"
      dpkg-source --no-check --no-copy -x "$1"/download/*.dsc "$1/source" >/dev/null
      echo "$version" >"$1/version"
      return
    fi
    echo "warning: cannot download $1 $version; an older version may lack security fixes" >&2
  done
  echo "cannot download the source package $1" >&2
  exit 1
}

# usage: build SOURCE_PACKAGE TARGET SONAME CMAKE_OPTION...
build() {
  fetch "$1"
  echo "building $3 from $1 $(cat "$1/version")" >&2
  {
    cmake -S "$1/source" -B "$1/build" -DCMAKE_BUILD_TYPE=None -DCMAKE_SKIP_RPATH=ON "${@:4}" &&
      cmake --build "$1/build" --target "$2" --parallel "$(nproc)"
  } >"$1/log" 2>&1 || { tail -n 30 "$1/log" >&2 && exit 1; }
  install --strip "$(find "$1/build" -name "$3")" lib
}

export DEB_BUILD_MAINT_OPTIONS=hardening=+all
CFLAGS="$(dpkg-buildflags --get CPPFLAGS) $(dpkg-buildflags --get CFLAGS) -g0"
LDFLAGS="$(dpkg-buildflags --get LDFLAGS) -Wl,--as-needed"
export CFLAGS CXXFLAGS=$CFLAGS LDFLAGS

build zeromq3 libzmq libzmq.so.5 -D{WITH_LIBSODIUM,ENABLE_CURVE}=ON \
  -D{BUILD_STATIC,BUILD_TESTS,ENABLE_DRAFTS,ENABLE_WS,WITH_{DOCS,LIBBSD,TLS}}=OFF

build tiff tiff libtiff.so.6 -D{jbig,lerc,libdeflate,cxx,tiff-{tools,tests,contrib,docs}}=OFF

# The program was linked against Debian's symbol version.
echo 'CURL_OPENSSL_4 { global: curl_*; local: *; };' >curl.map
LDFLAGS+=" -Wl,--version-script=$PWD/curl.map"
build curl libcurl libcurl.so.4 -D{HTTP_ONLY,USE_NGHTTP2,CURL_{USE_OPENSSL,BROTLI,ZSTD}}=ON \
  -D{BUILD_CURL_EXE,BUILD_TESTING,ENABLE_MANUAL,USE_LIBIDN2,CURL_USE_{LIBSSH2,LIBPSL}}=OFF
