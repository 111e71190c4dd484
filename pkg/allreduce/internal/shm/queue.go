package shm

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"unsafe"
)

// queue is a circular buffer of descriptors in shared memory.
//
// The receiver polls it for a while before it sleeps, because a message over the network takes
// twenty times as long. The order of these steps ensures that no wakeup is lost:
//
//	sender     push a descriptor   sleeping?  -> clear the flag, ring the doorbell
//	receiver   set sleeping        empty?     -> wait for the doorbell
type queue struct {
	sleeping    *atomic.Uint32 // 1 while the receiver waits for the doorbell
	descriptors *[QueueLen]descriptor
	next        int // the sender's next write, or the receiver's next read
}

// descriptor announces one message.
type descriptor struct {
	full   atomic.Uint32 // written last, cleared when it has been read
	slot   uint32
	header Header
	_      [8]byte // fills a cache line
}

func newQueue(memory []byte) queue {
	return queue{
		sleeping:    (*atomic.Uint32)(unsafe.Pointer(&memory[sleepingOffset])),
		descriptors: (*[QueueLen]descriptor)(unsafe.Pointer(&memory[queueOffset])),
	}
}

// push appends a descriptor and reports whether the receiver must be woken.
func (q *queue) push(h *Header, slot uint32) (wake bool, err error) {
	d := &q.descriptors[q.next%QueueLen]
	if d.full.Load() != 0 {
		return false, fmt.Errorf("shared memory: more than %d messages are in flight", QueueLen)
	}
	d.slot, d.header = slot, *h
	d.full.Store(1)
	q.next++
	return q.sleeping.CompareAndSwap(1, 0), nil
}

// pop takes the next descriptor, if there is one. Errors are ErrCorrupt.
func (q *queue) pop() (h Header, slot uint32, ok bool, err error) {
	d := &q.descriptors[q.next%QueueLen]
	if d.full.Load() == 0 {
		return Header{}, 0, false, nil
	}
	h, slot = d.header, d.slot // copies, which the other process cannot change after the check
	d.full.Store(0)
	q.next++
	if size := binary.LittleEndian.Uint32(h[HeaderSize-4:]); slot != NoSlot && (slot >= slots || size > SlotSize) {
		return Header{}, 0, false, fmt.Errorf("%w: %d bytes in slot %d, of %d slots of %d bytes", ErrCorrupt, size, slot, slots, SlotSize)
	}
	return h, slot, true, nil
}

// sleep implements Region.Sleep.
func (q *queue) sleep() bool {
	q.sleeping.Store(1)
	return q.descriptors[q.next%QueueLen].full.Load() == 0 || !q.sleeping.CompareAndSwap(1, 0)
}
