#!/bin/sh
# Estimates how fast the kernels for arm64 are and writes a table to bench/results/ and the
# listings of their inner loops to dist/neon/. Needs llvm-mca and llvm-objdump 17 or newer
# (Debian: llvm-22); older ones simulate other processors.
set -eu
cd "$(dirname "$0")/.."

suffix=
version() { "llvm-mca$1" --version 2>/dev/null | sed -n 's/.*LLVM version \([0-9]*\).*/\1/p'; }
for tool in $(ls /usr/bin | sed -n 's/^llvm-mca\(-[0-9]*\)$/\1/p' | sort -t- -k2 -n); do
	suffix=$tool
done
found=$(version "$suffix" || true)
if [ "${found:-0}" -lt 17 ]; then
	echo "bench-arm64: needs LLVM 17 or newer, found ${found:-none}: apt-get install llvm-22" >&2
	exit 1
fi

mkdir -p dist
CGO_ENABLED=0 GOARCH=arm64 go test -c -o dist/tensor.test ./pkg/tensor
out=bench/results/estimates-neon.md
table=$(go run ./bench/neon -tests dist/tensor.test -listings dist/neon -llvm="$suffix")
cat >$out <<END
# Estimates for arm64

Run at commit $(bench/table/commit.sh).

**These results are estimates, not measurements.** llvm-mca of LLVM $found simulates the inner loops of the kernels, as if everything that
they read were in the first-level cache. A result is the rate of multiply-adds as a fraction of the peak: the rate of a loop that does nothing
else, in the same simulation. LLVM describes the Apple M1 as an older processor of Apple's, which has three vector units instead of four.
\`make bench-arm64\` repeats the simulation, and writes the loops to \`dist/neon\`.

$table

\`lockstep bench gemm\` and \`lockstep bench train\` measure the real fraction on a machine at hand.
END
echo "$out"
