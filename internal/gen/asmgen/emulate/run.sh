#!/usr/bin/env bash
# Runs tests on an emulated CPU with AVX-512 (Bochs), for machines that have none:
# pkg/tensor compares the bits of the AVX-512 kernels with those of the others
# there, pkg/nn trains small networks and compares their weights with those of
# every other processor. With arguments it runs other tests: run.sh PACKAGE TESTS …
# This CPU lacks VNNI and AMX. If AMX_BOCHS names the program of build-bochs.sh, it has both, and the
# tests get LOCKSTEP_AMX and LOCKSTEP_TIER.
# Takes about ten minutes. Debian packages: bochs bochsbios
# vgabios grub-pc-bin grub-common xorriso mtools cpio; the kernel is Debian's
# linux-image-cloud-amd64 or Ubuntu's linux-image-virtual, downloaded and unpacked, not installed.
set -euo pipefail
if [ -n "${AMX_BOCHS:-}" ]; then
	bochs=$(realpath "$AMX_BOCHS") model=sapphire_rapids devices='display_library: nogui'
	# A precise clock allows frequent signals. Bochs lacks parts of FSRM (580) and of five-level paging. The rest shortens the boot.
	options="LOCKSTEP_AMX=${LOCKSTEP_AMX:-} LOCKSTEP_TIER=${LOCKSTEP_TIER:-} tsc=reliable tsc_early_khz=100000 lapic=notscdeadline"
	options+=' clearcpuid=580 no5lvl idle=halt cryptomgr.notests initcall_blacklist=tracer_init_tracefs,trace_eval_init,init_kprobe_trace,jent_mod_init'
else
	bochs=bochs model=corei7_skylake_x devices='display_library: rfb, options="timeout=0"
sound: driver=dummy, waveoutdrv=dummy, waveindrv=dummy, midioutdrv=dummy'
	# Bochs 2 computes the size of the compacted XSAVE area wrongly; the kernel must not use it.
	options='tsc=unstable noxsaves clearcpuid=321,323'
fi
for tool in "$bochs" grub-mkrescue xorriso mformat cpio; do
	command -v "$tool" >/dev/null || { echo "skipped: $tool is missing (apt-get install bochs bochsbios vgabios grub-pc-bin grub-common xorriso mtools cpio)"; exit 0; }
done
here=$(cd "$(dirname "$0")" && pwd) root=$(cd "$(dirname "$0")/../../../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

image=$(apt-cache depends linux-image-cloud-amd64 linux-image-virtual | awk '/Depends: linux-image/ { print $2; exit }')
apt-get download -qq "$image" 2>/dev/null && dpkg -x "$image"_*.deb kernel

mkdir -p machine disk/boot/grub
(cd "$here" && CGO_ENABLED=0 go build -o "$work/machine/init" .)
[ $# -gt 0 ] || set -- ./pkg/tensor 'KernelsAgree|Gemm|Conv|Int8BitsAre|Mixed|OutlierBits' ./pkg/nn BitsAre
while [ $# -gt 1 ]; do
	to=machine/packages/$(basename "$1")
	mkdir -p "$to"
	(cd "$root" && CGO_ENABLED=0 go test -c -ldflags '-s -w' -o "$work/$to/tests" "$1")
	[ ! -d "$root/$1/testdata" ] || cp -r "$root/$1/testdata" "$to"
	echo "-test.v -test.timeout=2h -test.run $2" >"$to/arguments"
	shift 2
done
(cd machine && find . | cpio -o -H newc 2>/dev/null | gzip -1) >disk/boot/initrd
cp kernel/boot/vmlinuz* disk/boot/vmlinuz
cat >disk/boot/grub/grub.cfg <<END
set timeout=0
menuentry tests {
  linux /boot/vmlinuz console=ttyS0,115200 quiet panic=-1 reboot=t mitigations=off nokaslr $options
  initrd /boot/initrd
}
END
grub-mkrescue -o disk.iso disk >/dev/null 2>&1
cat >bochsrc <<END
megs: 1024
romimage: file=/usr/share/bochs/BIOS-bochs-latest
vgaromimage: file=/usr/share/vgabios/vgabios.bin
cpu: model=$model, count=1, ips=100000000, reset_on_triple_fault=0
boot: cdrom
ata0-master: type=cdrom, path=disk.iso, status=inserted
com1: enabled=1, mode=file, dev=serial.txt
clock: sync=none
log: bochs.log
panic: action=fatal
# Bochs can deadlock while it logs the errors of its guest.
error: action=ignore
speaker: enabled=0
$devices
END
# The emulator starts at a debugger's prompt, where c means continue.
mkfifo commands
exec 3<>commands # held open: an end of input would end the emulator
echo c >&3
timeout "${TIMEOUT:-1800}" "$bochs" -q -f bochsrc <commands >output 2>&1 || true
cat serial.txt || tail output bochs.log
grep -q '^PASS in the emulator' serial.txt
