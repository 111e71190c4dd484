package machine

import "runtime/debug"

// minReclaim is the amount of garbage, in bytes, that is worth a garbage collection of its own.
const minReclaim = 16 << 20

// Reclaim returns garbage to the operating system at once. Call it with the number of bytes that have
// just become unreachable, before allocating their successors. It does nothing if they are few.
func Reclaim(bytes float64) {
	if bytes >= minReclaim {
		debug.FreeOSMemory()
	}
}
