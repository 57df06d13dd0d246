#!/bin/sh
# Generates Sources/Protocol/CProtocol from proto/*.proto with protoc-c (Debian:
# protobuf-c-compiler). An argument selects another output folder; a test compares the two.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
target=${1:-$here/../Sources/Protocol/CProtocol}
mkdir -p "$target/include"
cd "$here"
protoc-c --c_out="$target" common.proto worker.proto coordinator.proto bulk.proto \
  tensorboard.proto onnx.proto
mv "$target"/*.pb-c.h "$target/include/"
