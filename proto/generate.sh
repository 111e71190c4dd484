#!/bin/sh
# Generates the Go code of every .proto file beside it, with the plugins that
# go.mod pins, and the stubs of the Python package. Needs protoc and grpc_python_plugin
# (Debian: protobuf-compiler, protobuf-compiler-grpc and libprotobuf-dev).
set -eu
cd "$(dirname "$0")"
plugins=$(mktemp -d)
trap 'rm -rf "$plugins"' EXIT
go build -o "$plugins" tool # go tool would ignore GOFLAGS, and compile the standard library and protobuf again
protoc -I . \
  --plugin=protoc-gen-go="$plugins/protoc-gen-go" \
  --plugin=protoc-gen-go-grpc="$plugins/protoc-gen-go-grpc" \
  --go_out=. --go_opt=paths=source_relative \
  --go-grpc_out=. --go-grpc_opt=paths=source_relative \
  lockstep/v1/*.proto onnx/*.proto

# The Python package hides any stubs that a user generates, because both are named lockstep. It must therefore have all of them.
protoc -I . --python_out=../python/src --pyi_out=../python/src \
  --plugin=protoc-gen-grpc_python="$(command -v grpc_python_plugin)" --grpc_python_out=../python/src \
  lockstep/v1/*.proto
