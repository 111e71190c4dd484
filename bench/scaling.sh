#!/bin/sh
# Compares predictions with real workers on this machine, and writes a table to bench/results/.
# Takes some minutes. Arguments are passed on: -runs 3.
set -eu
cd "$(dirname "$0")/.."

cpu=$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo 2>/dev/null | head -1)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
go build -o "$tmp/lockstep" ./cmd/lockstep
go run ./bench/scaling -lockstep "$tmp/lockstep" -machine "$cpu" -out bench/results/scaling.md "$@"
