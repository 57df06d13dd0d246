#!/usr/bin/env bash
# Creates the inputs of Examples/photographs.yaml in models/photographs: detects the objects in a
# folder of photographs, generates instructions about them, and assembles a student with an
# untrained projector. Requires the Python packages in requirements.txt.
# usage: prepare.sh PHOTOS      (a folder of JPEG files)
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"
top="$(cd "$here/../.." && pwd)"
[ -d "${1:-}" ] || { echo "usage: prepare.sh PHOTOS (a folder of JPEG files)" >&2; exit 2; }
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
  # The tower's default preprocessing crops the edges, where the teacher also detects objects.
  cp "$here/preprocessor_config.json" "$out/tower"
  # SmolLM2 has no image token, so reuse a special token that its chat template does not use.
  "$comd" model assemble --language "$out/language" --layers 3 --vision "$out/tower" \
    --image-token "<empty_output>" --out "$out/student"
fi
echo "ready: $python Examples/photographs/specialist.py serve $out 8123 &"
echo "       $comd run --config Examples/photographs.yaml --dir runs/photographs --workers 2"
