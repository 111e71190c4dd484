package machine

import "runtime/debug"

// minReclaim is the amount of garbage, in bytes, that is worth a garbage collection of its own.
const minReclaim = 16 << 20

// Reclaim collects garbage and returns the memory to the operating system at once. Call it with the number of bytes
// that have just become unreachable, before allocating their replacement. It does nothing for small amounts.
func Reclaim(bytes float64) {
	if bytes >= minReclaim {
		debug.FreeOSMemory()
	}
}
