#!/usr/bin/env bash
# Makes everything that Examples/photographs.yaml names, in models/photographs: finds the objects in the
# photographs of a folder, writes questions about them, and assembles a student that has never seen any.
# Needs the Python packages of requirements.txt.
# usage: prepare.sh PHOTOS      (a folder of JPEG files)
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"
top="$(cd "$here/../.." && pwd)"
[ -d "${1:-}" ] || { echo "prepare.sh: say where the photographs are: prepare.sh PHOTOS" >&2; exit 2; }
out="$top/models/photographs"
python="${PYTHON:-python3}"
comd="${COMD:-$top/.build/release/comd}"

"$python" "$here/specialist.py" find "$1" "$out"
"$python" "$here/specialist.py" ask "$1" "$out"
fetch() {
  "$python" -c 'import sys, huggingface_hub as hub
hub.snapshot_download(sys.argv[1], local_dir=sys.argv[2], allow_patterns=["*.json", "model.safetensors"])' "$@"
}
if [ ! -e "$out/student/config.json" ]; then
  fetch HuggingFaceTB/SmolLM2-135M-Instruct "$out/language"
  fetch facebook/dinov2-small "$out/tower"
  # The tower's own settings cut off the edges of a photograph, where the teacher finds objects, too.
  cp "$here/preprocessor_config.json" "$out/tower"
  # SmolLM2 has no token for pictures: one of its control tokens that no dialogue uses stands for them.
  "$comd" model assemble --language "$out/language" --layers 3 --vision "$out/tower" \
    --image-token "<empty_output>" --out "$out/student"
fi
echo "ready: $python Examples/photographs/specialist.py serve $out 8123 &"
echo "       $comd run --config Examples/photographs.yaml --dir runs/photographs --workers 2"
