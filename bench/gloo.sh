#!/bin/sh
# Compares the ring with Gloo, in turns, and prints the tables. Needs
# PyTorch for the Python named by $PYTHON; says so and leaves if it is missing.
# As root, the ranks of the TCP table run in separate network namespaces.
# Arguments are passed on: -runs 3, -mib 16, -out FILE.
set -eu
cd "$(dirname "$0")/.."

python=${PYTHON:-python3}
versions=$("$python" -c 'import torch, torch.distributed as d; assert d.is_gloo_available(); print("PyTorch", torch.__version__)' 2>/dev/null) || {
	echo "bench-gloo: skipped: no PyTorch with Gloo for $python (pip install torch, PYTHON=...)"
	exit 0
}
cpu=$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo 2>/dev/null | head -1)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
go build -o "$tmp/lockstep" ./cmd/lockstep
go run ./bench/gloo -lockstep "$tmp/lockstep" -python "$python" -machine "$cpu, $versions" "$@"
