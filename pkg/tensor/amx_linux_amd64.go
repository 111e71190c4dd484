//go:build !purego

package tensor

import (
	"fmt"
	"syscall"

	"golang.org/x/sys/cpu"
)

// findAMX returns nil unless the CPU has AMX-INT8.
func findAMX() *amxUnit {
	if !cpu.X86.HasAMXTile || !cpu.X86.HasAMXInt8 || !cpu.X86.HasAVX512VNNI {
		return nil
	}
	return &amxUnit{permit: permitAMX, fallback: avx512, mixed: mixed_amx(), multiply: int8Multiply_amx()}
}

// permitAMX asks Linux to let all threads of the process use the AMX tile registers. These registers enlarge a signal
// frame to about 11 KiB, and Linux refuses if any signal stack is too small for that. Go's own signal stacks have 32
// KiB, which is enough.
func permitAMX() error {
	const requestPermission, tileData = 0x1023, 18 // ARCH_REQ_XCOMP_PERM, XFEATURE_XTILEDATA
	switch _, _, errno := syscall.Syscall(syscall.SYS_ARCH_PRCTL, requestPermission, tileData, 0); errno {
	case 0:
		return nil
	case syscall.ENOSPC:
		return fmt.Errorf("the kernel did not allow AMX instructions (arch_prctl: %w), because a C library has set up a signal "+
			"stack that is too small", errno)
	default:
		return fmt.Errorf("the kernel did not allow AMX instructions (arch_prctl: %w). They need Linux 5.16 or newer, and a "+
			"sandbox must not block them", errno)
	}
}
