#!/bin/sh
# Compares training with PyTorch on one thread and writes a table to bench/results/.
# Needs PyTorch 2 with MKL or OpenBLAS for $PYTHON, and g++ for torch.compile; without them it says so and does
# nothing. Arguments go to bench/torch, for example: -runs 3 lstm gru
set -eu
cd "$(dirname "$0")/.."

python=${PYTHON:-/usr/bin/python3}
skip() {
	echo "bench-torch: skipped: $1"
	exit 0
}
versions=$("$python" -c 'import torch, torch.compiler; print("PyTorch", torch.__version__)' 2>/dev/null) || skip "no PyTorch 2 for $python (pip install torch, PYTHON=...)"
command -v g++ >/dev/null || skip "no g++ (apt-get install g++)"
# With the reference BLAS, which Debian installs by default, PyTorch is many times slower.
"$python" -c 'import torch; torch.ones(2, 2) @ torch.ones(2, 2); assert torch.backends.mkl.is_available() or "openblas" in open("/proc/self/maps").read()' 2>/dev/null ||
	skip "PyTorch uses neither MKL nor OpenBLAS (apt-get install libopenblas0)"
libraries=$(dpkg-query -W -f '${Package} ${Version}, ' libopenblas0 libdnnl2 2>/dev/null | sed 's/, $//' || true)

isa=avx2
if grep -q avx512f /proc/cpuinfo 2>/dev/null; then
	# On an unknown CPU, OpenBLAS uses its slowest kernels.
	export OPENBLAS_CORETYPE=SkylakeX
	isa=avx512
fi
cpu=$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo 2>/dev/null | head -1)
export OMP_NUM_THREADS=1 OPENBLAS_NUM_THREADS=1
exec go run ./bench/torch -python "$python" -machine "$cpu, $versions${libraries:+, $libraries}" -out "bench/results/train-$isa.md" "$@"
