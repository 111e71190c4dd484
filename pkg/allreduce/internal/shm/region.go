// Package shm passes messages from one process to another through shared memory, on Linux.
//
// The sender creates a [Region] with [Offer], and the receiver maps it with [Accept]. A message consists of a header
// and a payload. The sender copies the payload into a free slot and appends a descriptor to a single-producer,
// single-consumer queue. The receiver uses the payload in place and then releases the slot. A region has this layout:
//
//	| secret | one busy flag per slot | sleeping flag | descriptor queue | slot 0 | slot 1 | …
//
// The sender always takes the first free slot, so that the same few slots stay in the CPU caches. It never waits for a
// slot. If none is free, the descriptor contains [NoSlot], and the caller sends the payload over its network connection
// instead. That connection also carries the doorbell, a short message that wakes a sleeping receiver.
package shm

import (
	"errors"
	"sync"
	"sync/atomic"
	"unsafe"
)

const (
	// HeaderSize is the size of a Header in bytes.
	HeaderSize = 48
	// SlotSize is the size of the largest payload that fits into a slot, in bytes.
	SlotSize = 256 << 10
	// QueueLen is the number of messages that may be in flight.
	QueueLen = 512
	// NoSlot is the slot number of a message whose payload is not in shared memory and must be sent over the network.
	NoSlot = ^uint32(0)
)

// These constants define the memory layout of a region. Sizes and offsets are in bytes.
const (
	secretSize     = 16
	sleepingOffset = 512
	queueOffset    = 4 << 10
	slotsOffset    = queueOffset + QueueLen*(HeaderSize+16) // The slots start at a page boundary.
	// slots is the number of payload buffers in a region. To be sure that no payload falls back to the network, an
	// all-reduce needs as many slots as the number of ranks times the number of messages that each may have in flight.
	slots      = 32
	regionSize = slotsOffset + slots*SlotSize
)

// ErrCorrupt means that the sender wrote an invalid descriptor. The receiver should close the connection.
var ErrCorrupt = errors.New("another worker on this machine wrote an invalid message into shared memory")

// Header describes a message. Its last four bytes must hold the size of the payload in little-endian order. The caller
// defines the meaning of the other bytes.
type Header = [HeaderSize]byte

// Region is one process's mapping of the shared memory. Only one goroutine may call Send, and only one may call
// Receive.
type Region struct {
	memory []byte
	busy   *[slots]atomic.Uint32 // busy holds one in-use flag per slot. It points into the shared memory.
	queue  queue                 // queue holds the message descriptors. It points into the shared memory.

	mu       sync.Mutex // mu guards the fields below, which only the receiver needs.
	borrowed int        // borrowed counts the slots that have been received but not yet released.
	closed   bool
}

func newRegion(memory []byte) *Region {
	return &Region{memory: memory, busy: (*[slots]atomic.Uint32)(unsafe.Pointer(&memory[secretSize])), queue: newQueue(memory)}
}

// Send queues a message for the receiver. If wake is true, the receiver is asleep, and the caller must wake it with a
// message over the network. If slot is NoSlot, the payload did not fit into shared memory, and the caller must then
// send the payload over the network too.
func (r *Region) Send(h *Header, payload []byte) (slot uint32, wake bool, err error) {
	slot = r.place(payload)
	wake, err = r.queue.push(h, slot)
	return slot, wake, err
}

// place copies a payload into a free slot and returns the slot's index. It returns NoSlot if the payload is too large
// or all slots are busy.
func (r *Region) place(payload []byte) uint32 {
	if len(payload) > SlotSize {
		return NoSlot
	}
	for i := range r.busy {
		if r.busy[i].Load() == 0 {
			r.busy[i].Store(1)
			copy(r.Slot(uint32(i)), payload)
			return uint32(i)
		}
	}
	return NoSlot
}

// Slot returns the SlotSize bytes of a slot.
func (r *Region) Slot(i uint32) []byte {
	at := slotsOffset + int(i)*SlotSize
	return r.memory[at : at+SlotSize]
}

// Receive returns the next message without blocking, or ok = false if there is none. Unless slot is NoSlot, the caller
// must call Release when it has finished with the payload. The slot stays mapped until then.
func (r *Region) Receive() (h Header, slot uint32, ok bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return Header{}, 0, false, nil
	}
	h, slot, ok, err = r.queue.pop()
	if ok && slot != NoSlot {
		r.borrowed++
	}
	return h, slot, ok, err
}

// Sleep asks the sender to wake the receiver when the next message is queued. It returns false if a message has already
// arrived for which there will be no wakeup. The caller must then call Receive instead of sleeping.
func (r *Region) Sleep() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closed || r.queue.sleep()
}

// Release frees a slot that Receive returned.
func (r *Region) Release(slot uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.busy[slot].Store(0)
	r.borrowed--
	r.unmapIfDoneLocked()
}

// Close unmaps the region as soon as all slots are released.
func (r *Region) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.unmapIfDoneLocked()
}

func (r *Region) unmapIfDoneLocked() {
	if r.closed && r.borrowed == 0 && r.memory != nil {
		unmap(r.memory)
		r.memory, r.busy = nil, nil
	}
}
