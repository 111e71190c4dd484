package forkjoin

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// A poll is a busy wait on a counter that lasts about pollTime. The waiting thread looks at the clock after every
	// spinsPerClockRead reads of the counter. The clock is needed because a pause instruction takes from 1 to 160
	// cycles, depending on the CPU. Longer waits are measured in polls and not in time, because the clock stands still
	// under testing/synctest.
	spinsPerClockRead = 64
	pollTime          = 5 * time.Microsecond
	// stillReadings is the number of clock readings after which a poll ends if a coarse or fake clock has not advanced.
	// That takes about pollTime on x86.
	stillReadings = 4
	// idlePolls is the number of polls after which an idle helper thread goes to sleep, regardless of the pool size.
	idlePolls = 80
	// helperPolls and callerPolls limit how long a thread busy-waits before it sleeps, in polls per thread of the pool.
	// helperPolls applies to helper threads while KeepAwake is on. callerPolls always applies to the thread that called
	// Pool.Run. That thread must sleep because a helper that is still working may be waiting for its CPU.
	helperPolls, callerPolls = 40, 10
	// If a poll takes longer than preemptedAfter, the helper thread must have been preempted. It then shares its CPU,
	// and goes to sleep after only sharedPolls.
	preemptedAfter, sharedPolls = 100 * time.Microsecond, 20
)

// counter is an atomic number on which a few goroutines, its members, can wait until it becomes positive.
type counter struct {
	atomic.Int64
	asleep atomic.Uint32   // One bit per sleeping member. Whoever clears another member's bit must wake that member.
	wake   []chan struct{} // one wake-up channel per member
}

func (c *counter) addMembers(members int) {
	for range members {
		c.wake = append(c.wake, make(chan struct{}, 1))
	}
}

// set stores a positive number in the counter and wakes all goroutines that wait on it.
func (c *counter) set(n int) {
	c.Store(int64(n))
	if c.asleep.Load() == 0 {
		return
	}
	for asleep := c.asleep.Swap(0); asleep != 0; asleep &= asleep - 1 {
		c.wake[bits.TrailingZeros32(asleep)] <- struct{}{}
	}
}

// poll spins for about pollTime, and reports whether the counter became positive.
func (c *counter) poll() bool {
	began := time.Now()
	for readings := 1; ; readings++ {
		for range spinsPerClockRead {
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

// sleep blocks until the counter has become positive or quit is closed. It may also wake up spuriously.
func (c *counter) sleep(member int, quit <-chan struct{}) {
	bit := uint32(1) << member
	c.asleep.Or(bit)
	if c.Load() > 0 && c.asleep.And(^bit)&bit != 0 {
		return
	}
	select {
	case <-c.wake[member]:
	case <-quit:
	}
}
