package forkjoin

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// A poll reads a counter for about pollTime, and the clock after that many looks: a pause takes from 1 to 160 cycles,
	// depending on the CPU. Patience is counted in polls, since the clock stands still under testing/synctest.
	looks    = 64
	pollTime = 5 * time.Microsecond
	// While a coarse or fake clock stands still, a poll reads it this often. That is about pollTime on x86.
	stillReadings = 4
	// A helper sleeps after idlePolls, however large the pool is.
	idlePolls = 80
	// A helper that is kept awake sleeps after helperPolls for each thread of the pool. The caller always does after
	// callerPolls for each: its CPU may be what a helper with the last part is waiting for.
	helperPolls, callerPolls = 40, 10
	// If a poll takes longer than displaced, the helper has lost its CPU for a while. It then sleeps after sharedPolls.
	displaced, sharedPolls = 100 * time.Microsecond, 20
)

// counter is a number for which a few goroutines, its members, wait until it is positive.
type counter struct {
	atomic.Int64
	asleep atomic.Uint32   // a bit for each member; who clears another's bit wakes it
	wake   []chan struct{} // of each member
}

func (c *counter) makeRoom(members int) {
	for range members {
		c.wake = append(c.wake, make(chan struct{}, 1))
	}
}

// set stores a positive number and wakes all members.
func (c *counter) set(n int) {
	if c.Store(int64(n)); c.asleep.Load() == 0 {
		return
	}
	for asleep := c.asleep.Swap(0); asleep != 0; asleep &= asleep - 1 {
		c.wake[bits.TrailingZeros32(asleep)] <- struct{}{}
	}
}

// poll reports whether the number becomes positive within pollTime.
func (c *counter) poll() bool {
	began := time.Now()
	for readings := 1; ; readings++ {
		for range looks {
			if c.Load() > 0 {
				return true
			}
			pause()
		}

		if elapsed := time.Since(began); elapsed >= pollTime || elapsed == 0 && readings >= stillReadings {
			return false
		}
	}
}

// sleep blocks until the number has been positive, or quit is closed. It may return sooner.
func (c *counter) sleep(member int, quit <-chan struct{}) {
	bit := uint32(1) << member
	if c.asleep.Or(bit); c.Load() > 0 && c.asleep.And(^bit)&bit != 0 {
		return
	}
	select {
	case <-c.wake[member]:
	case <-quit:
	}
}
