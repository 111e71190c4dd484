package machine

import (
	"slices"

	"golang.org/x/sys/unix"
)

// coreSpeeds returns the relative speed of each physical core, or nil if the speeds are unknown.
func coreSpeeds() []int64 {
	all, err := unix.SysctlUint32("hw.physicalcpu")
	if err != nil {
		return nil
	}
	speeds := slices.Repeat([]int64{performanceCore}, int(all))
	if name, _ := unix.Sysctl("hw.perflevel1.name"); name == "Efficiency" {
		slow, _ := unix.SysctlUint32("hw.perflevel1.physicalcpu")
		for i := range min(slow, all) {
			speeds[i] = efficiencyCore
		}
	}
	return speeds
}
