#!/bin/sh
# Generates the Go code of every .proto file beside it, with the plugins that
# go.mod pins, and the messages that the Python client uses. Needs protoc
# (Debian: protobuf-compiler and libprotobuf-dev).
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
protoc -I . --python_out=../python/src --pyi_out=../python/src \
  lockstep/v1/files.proto lockstep/v1/jobs.proto lockstep/v1/searches.proto lockstep/v1/types.proto
