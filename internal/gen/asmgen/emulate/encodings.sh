#!/usr/bin/env bash
# Checks the AMX instructions that asmgen encodes: GNU as must make the same bytes of their comments.
set -euo pipefail
kernels=$(dirname "$0")/../../../../pkg/tensor/int8_avx512amx_linux_amd64.s work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
grep -oP '// AMX: \K.*' "$kernels" | as -o "$work/text"
sed -nE 's/^\s(LONG|BYTE) +[$]/.\L\1 /p' "$kernels" | as -o "$work/bytes"
diff <(objdump -d "$work/text" | tail -n +4) <(objdump -d "$work/bytes" | tail -n +4)
echo "$(grep -c '// AMX: ' "$kernels") instructions have the encodings of GNU as"
