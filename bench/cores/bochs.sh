#!/usr/bin/env bash
# Boots Linux on emulated CPUs (Bochs), runs a shell command there, and prints its output. It checks the
# simulation of `lockstep bench cores` on more CPUs than this machine has.
#
#	bochs.sh CPUS PROGRAM FOLDER COMMAND
#	bench/cores/bochs.sh 16 bin/lockstep bench/cores 'lockstep bench cores tiny.yaml --cores 1,8,16 --runs 2'
#
# CPUS is at most 16. PROGRAM is a static x86-64 binary, which the command finds by its name. The command runs in
# a copy of FOLDER. The example takes about eight minutes of one core, half of them to boot. Idle CPUs cost time too.
#
# The clock is virtual: in one second, each CPU executes 100 million instructions of any kind. So the times include
# serial code, load imbalance, spinning and the kernel's scheduler, but no caches, contention or memory bandwidth.
#
# Debian packages: bochs bochsbios vgabios grub-pc-bin grub-common xorriso mtools cpio. The kernel and
# busybox are downloaded and unpacked, not installed. TIMEOUT limits the run, in seconds of the host.
set -euo pipefail
cpus=${1:?usage: bochs.sh CPUS PROGRAM FOLDER COMMAND} program=$(realpath "$2") folder=$(realpath "$3") command=$4
for tool in bochs grub-mkrescue xorriso mformat cpio; do
	command -v "$tool" >/dev/null || { echo "$tool is missing: apt-get install bochs bochsbios vgabios grub-pc-bin grub-common xorriso mtools cpio" >&2; exit 1; }
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

image=$(apt-cache depends linux-image-cloud-amd64 linux-image-virtual | awk '/Depends: linux-image/ { print $2; exit }')
apt-get download -qq "$image" busybox-static 2>/dev/null
mkdir -p machine/{bin,dev,proc,sys,tmp} disk/boot/grub
dpkg --fsys-tarfile "$image"_*.deb | tar -xO --wildcards './boot/vmlinuz*' >disk/boot/vmlinuz
dpkg --fsys-tarfile busybox-static_*.deb | tar -xO --wildcards '*/bin/busybox' >machine/bin/busybox
chmod +x machine/bin/busybox
cp "$program" machine/bin
cp -r "$folder" machine/files
echo "$command" >machine/command
cat >machine/init <<'END'
#!/bin/busybox sh
export PATH=/bin HOME=/tmp
busybox mount -t proc proc /proc
busybox mount -t sysfs sysfs /sys
busybox mount -t devtmpfs dev /dev
cd /files
busybox sh /command >/tmp/output 2>&1 # not to the serial port, whose interrupts would disturb the times
status=$?
echo '== output'
busybox awk 1 /tmp/output
echo "== exit $status"
busybox stty -echo # waits until the serial port has sent everything
busybox reboot -f
END
chmod +x machine/init
(cd machine && find . | cpio -o -H newc 2>/dev/null) >disk/boot/initrd
# With the kernel's defaults, the boot stalls on eight CPUs. These options avoid MWAIT and the TSC deadline timer, and shorten it.
options='idle=halt lapic=notscdeadline tsc=reliable lpj=400000 no_timer_check mitigations=off nokaslr cryptomgr.notests'
skipped=tracer_init_tracefs,trace_eval_init,init_kprobe_trace,load_system_certificate_list,jent_mod_init
cat >disk/boot/grub/grub.cfg <<END
linux /boot/vmlinuz console=ttyS0,115200 quiet panic=-1 reboot=t $options initcall_blacklist=$skipped
initrd /boot/initrd
boot
END
grub-mkrescue -o disk.iso disk >/dev/null 2>&1
# The reboot is a triple fault, which ends the emulator. Bochs has 64 timers, which leave room for 16 CPUs only without the HPET.
cat >bochsrc <<END
megs: 512
romimage: file=/usr/share/bochs/BIOS-bochs-latest, options=fastboot
vgaromimage: file=/usr/share/bochs/VGABIOS-lgpl-latest
cpu: model=corei7_haswell_4770, count=$cpus, ips=100000000, reset_on_triple_fault=0
pci: enabled=1, chipset=i440fx, advopts=nohpet
boot: cdrom
ata0-master: type=cdrom, path=disk.iso, status=inserted
com1: enabled=1, mode=file, dev=console.txt
clock: sync=none
log: bochs.log
panic: action=fatal
sound: driver=dummy, waveoutdrv=dummy, waveindrv=dummy, midioutdrv=dummy
speaker: enabled=0
display_library: rfb, options="timeout=0"
END
# The emulator starts at a debugger's prompt, where c means continue.
mkfifo commands
exec 3<>commands # held open: an end of input would end the emulator
echo c >&3
timeout -s KILL "${TIMEOUT:-3600}" bochs -q -f bochsrc <commands >/dev/null 2>&1 || true
if ! grep -qs '^== exit' console.txt; then
	echo 'the command did not finish:' >&2
	grep -s PANIC bochs.log >&2 || tail console.txt >&2
	exit 1
fi
tr -d '\r' <console.txt | awk '/^== exit/ { exit $3 } shown; /^== output/ { shown = 1 }'
