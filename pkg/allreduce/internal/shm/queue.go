package shm

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"unsafe"
)

// queue is a single-producer, single-consumer circular buffer of message descriptors in shared memory.
//
// A sleeping receiver must be woken by a message over the network, called the doorbell. That takes twenty times as long
// as shared memory, so the receiver polls the queue for a while before it sleeps. The order of these steps ensures that
// no wakeup is lost:
//
//	sender     push a descriptor   sleeping?  -> clear the flag, ring the doorbell
//	receiver   set sleeping        empty?     -> wait for the doorbell
type queue struct {
	sleeping    *atomic.Uint32 // sleeping is 1 while the receiver is waiting to be woken by the sender.
	descriptors *[QueueLen]descriptor
	next        int // next is the position that this side of the queue writes or reads next.
}

// descriptor is a queue entry. It holds the header of one message and the slot that contains its payload.
type descriptor struct {
	full   atomic.Uint32 // The sender sets full after writing the other fields, and the receiver clears it after reading them.
	slot   uint32
	header Header
	_      [8]byte // This padding makes a descriptor as large as a cache line.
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
		return false, fmt.Errorf("more than %d messages are waiting in the memory shared with another worker; this is a bug in lockstep", QueueLen)
	}
	d.slot, d.header = slot, *h
	d.full.Store(1)
	q.next++
	return q.sleeping.CompareAndSwap(1, 0), nil
}

// pop removes and returns the next descriptor, if there is one. It returns ErrCorrupt if the descriptor's slot or size
// is out of range.
func (q *queue) pop() (h Header, slot uint32, ok bool, err error) {
	d := &q.descriptors[q.next%QueueLen]
	if d.full.Load() == 0 {
		return Header{}, 0, false, nil
	}
	// Copy the fields first, so that the other process cannot change them after they are validated.
	h, slot = d.header, d.slot
	d.full.Store(0)
	q.next++
	if size := binary.LittleEndian.Uint32(h[HeaderSize-4:]); slot != NoSlot && (slot >= slots || size > SlotSize) {
		return Header{}, 0, false, fmt.Errorf("%w: it refers to %d bytes in slot %d, but there are %d slots of %d bytes", ErrCorrupt, size, slot, slots, SlotSize)
	}
	return h, slot, true, nil
}

// sleep sets the flag that asks the sender for a wakeup. It returns false if a message has arrived for which the sender
// will send no wakeup, in which case the receiver must not sleep.
func (q *queue) sleep() bool {
	q.sleeping.Store(1)
	return q.descriptors[q.next%QueueLen].full.Load() == 0 || !q.sleeping.CompareAndSwap(1, 0)
}
