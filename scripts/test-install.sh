#!/usr/bin/env bash
# Installs the wheel and the Debian package, each in a minimal Debian 12 without Swift or a compiler,
# and runs the tutorial there as an ordinary user. Needs root. Usage: test-install.sh FOLDER
set -euo pipefail
dist=$(realpath "$1")
cd "$(dirname "$0")/.."
base=.build/debian
if [ ! -e $base/ready ]; then
  rm -rf --one-file-system $base
  unshare --mount debootstrap --variant=minbase --include=python3-venv bookworm $base >$base.log
  touch $base/ready
fi
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT

# The mount of /proc and all processes end with the command.
inside() {
  unshare --pid --fork --mount-proc="$root/proc" chroot --userspec="$1:$1" "$root" \
    env -i HOME=/tmp PATH=/venv/bin:/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive \
    bash -e -c "cd /tmp; $2" >>"$work/log" 2>&1 || { tail -n 40 "$work/log" && exit 1; }
}
megabytes() { du -s --apparent-size --block-size=MB "$1" | cut -dM -f1; }
since() { awk "BEGIN { printf \"%.1f\", $(date +%s.%N) - $1 }"; }

for package in "$dist"/comd-*.whl "$dist"/comd_*.deb; do
  name=${package##*/}
  root=$work/$name
  cp -a $base "$root"
  cp /etc/hosts /etc/resolv.conf "$root/etc"
  cp -r --parents docs scripts python/tests "$root/opt"
  cp "$package" "$root"
  inside 0 'if command -v swift cc gcc clang; then exit 1; fi; apt-get update'
  install="apt-get install -y --no-install-recommends /$name; apt-get clean"
  if [[ $name == *.whl ]]; then
    inside 0 'python3 -m venv /venv'
    install="pip install --no-index /$name"
  fi
  inside 0 'apt-get clean'
  before=$(megabytes "$root")
  start=$(date +%s.%N)
  inside 0 "$install"
  installing=$(since "$start")
  inside 1000 'comd shapes tutorial --out first; cd first
    comd run --teacher teacher --student student --images photos \
      --prompt "what covers the ground ?" --choices sand,water,grass,stars
    comd predict runs/first/student new-photos --out answers.jsonl; rm -r ../first'
  answering=$(since "$start")
  size=$(($(megabytes "$root") - before))
  # Only now, because curl brings libraries that comd's package might lack.
  inside 0 'apt-get install -y --no-install-recommends curl'
  inside 1000 'PYTHONPATH=/opt/scripts python3 -m unittest discover -s /opt/python/tests \
    -p test_documents.py -k the_tutorial 2>&1 | tee result
    grep -q "^Ran 1 test" result; grep -qx OK result'
  echo "$name: $(megabytes "$package") MB, $size MB installed; $installing s to install," \
    "$answering s until a trained student has answered; the tutorial passes"
done
