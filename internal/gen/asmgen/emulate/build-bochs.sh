#!/usr/bin/env bash
# Builds an emulator that runs AMX under Linux: build-bochs.sh PROGRAM. It takes a few minutes.
#
# The source is Bochs 3.0 of Debian 13. Debian's binary has the instructions, but also the faults that are fixed below.
# apt uses private lists, so the system stays as it is. Debian packages: debian-archive-keyring g++ make xz-utils.
set -euo pipefail
program=$(realpath -m "${1:?usage: build-bochs.sh PROGRAM}") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

mkdir -p lists/partial
echo 'deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main' >sources.list
private=(-qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work")
apt-get "${private[@]}" update
apt-get "${private[@]}" source --download-only bochs
tar xf bochs_3.0*.orig.tar.xz
cd bochs-3.0

# fix FILE SCRIPT edits a file of the CPU with sed, and fails if that changes nothing.
fix() {
	sed -E -i.before "$2" "cpu/$1"
	! cmp -s "cpu/$1" "cpu/$1.before" || { echo "this fix does not apply to cpu/$1: $2" >&2; exit 1; }
}

# TDPBSUD reads its signed bytes as unsigned.
fix avx/amx.cc 's/Bit32s\(([xy]byte\[.\])\)/Bit32s(Bit8s(\1))/g'
# A signal or a task switch destroys the tiles: XSAVE swaps their height and width, saves half of their rows, and only unused ones.
fix xsave.cc 's/(vmm16u\(8\+n\).*)\.rows/\1.bytes_per_row/; s/(vmmubyte\(48\+n\).*)\.bytes_per_row/\1.rows/'
fix xsave.cc 's/row < BX_TILE_REGISTERS/row < BX_TILE_MAX_ROWS/'
fix xsave.cc 's/tile_use_tracker == 0/tile_use_tracker != 0/'
# With AMX enabled, the cache of decoded instructions overlooks changes to code, which crashes Linux while it boots.
fix icache.h '/line_mask > mask/d'
# Linux offers AMX only with XFD, which traps the first use of a tile by each thread. One CPU needs one pair of its registers.
fix cpuid.cc 's/leaf->eax \|= \(1<<3\);/leaf->eax |= 3 << 3;/'
fix msr.cc '/^#include "msr.h"/a Bit64u xfd[2];'
fix msr.cc '/BX_CPU_C::rdmsr\(/,/^\{/s/^\{/{ if (index - BX_MSR_IA32_XFD < 2) { *msr = xfd[index \& 1]; return true; }/'
fix msr.cc '/BX_CPU_C::wrmsr\(/,/^\{/s/^\{/{ if (index - BX_MSR_IA32_XFD < 2) { xfd[index \& 1] = val_64; return true; }/'
fix avx/amx.cc '/BX_CPU_C::(check_tile|TILEZERO_Tnnn)\(/,/^\{/s/^\{/{ extern Bit64u xfd[2]; if (xfd[0]) { xfd[1] = xfd[0]; exception(BX_NM_EXCEPTION, 0); }/'
fix xsave.cc 's/return (.*tile_use_tracker)/extern Bit64u xfd[2]; return !xfd[0] \&\& \1/'

{
	CFLAGS=-O1 CXXFLAGS=-O1 ./configure --with-nogui --disable-docbook --disable-readline --enable-cpu-level=6 --enable-x86-64 \
		--enable-avx --enable-evex --enable-amx --enable-pci --enable-cdrom --enable-repeat-speedups &&
		make -j "$(nproc)" bochs
} >log 2>&1 || { tail -30 log >&2; exit 1; }
install -D -s bochs "$program"
