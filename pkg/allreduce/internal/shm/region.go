// Package shm passes messages from one process to another through shared memory, on Linux.
//
// The sender offers a [Region], and the receiver maps it. A message is a header and a payload. The
// sender copies the payload into a free slot and appends a descriptor to a single-producer,
// single-consumer queue. The receiver uses the payload in place and then releases the slot.
//
//	| secret | one busy flag per slot | sleeping flag | descriptor queue | slot 0 | slot 1 | …
//
// The sender takes the first free slot, so that the same few stay in the CPU caches. Nobody waits
// for room: without a free slot the descriptor says [NoSlot], and the caller sends the payload over
// its network connection. That connection also carries the doorbell that wakes a sleeping receiver.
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
	// NoSlot is the slot of a payload that is not in the region.
	NoSlot = ^uint32(0)
)

// Layout of a region.
const (
	secretSize     = 16
	sleepingOffset = 512
	queueOffset    = 4 << 10
	slotsOffset    = queueOffset + QueueLen*(HeaderSize+16) // whole pages
	slots          = 32                                     // ranks*window, if no payload is to take the network
	regionSize     = slotsOffset + slots*SlotSize
)

// ErrCorrupt means that the sender wrote an invalid descriptor: close the connection.
var ErrCorrupt = errors.New("invalid descriptor in shared memory")

// Header describes a message. Its last four bytes are the size of the payload, little-endian; the
// others are the caller's.
type Header = [HeaderSize]byte

// Region is one side's mapping of the shared memory. One goroutine may call Send, and one Receive.
type Region struct {
	memory []byte
	busy   *[slots]atomic.Uint32 // in memory
	queue  queue                 // in memory

	mu       sync.Mutex // guards what follows, which only the receiver needs
	borrowed int        // slots that are received and not released
	closed   bool
}

func newRegion(memory []byte) *Region {
	return &Region{memory: memory, busy: (*[slots]atomic.Uint32)(unsafe.Pointer(&memory[secretSize])), queue: newQueue(memory)}
}

// Send queues a message. If wake is set, the caller must ring the doorbell. If the slot is NoSlot,
// it must then send the payload itself.
func (r *Region) Send(h *Header, payload []byte) (slot uint32, wake bool, err error) {
	slot = r.place(payload)
	wake, err = r.queue.push(h, slot)
	return slot, wake, err
}

// place copies a payload into a free slot and returns its number, or NoSlot.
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

// Receive takes the next message, if there is one, without waiting. Unless its slot is NoSlot, the
// slot stays mapped until the caller calls Release.
func (r *Region) Receive() (h Header, slot uint32, ok bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return Header{}, 0, false, nil
	}
	if h, slot, ok, err = r.queue.pop(); ok && slot != NoSlot {
		r.borrowed++
	}
	return h, slot, ok, err
}

// Sleep announces that the receiver waits for the doorbell. It reports false if a message has
// arrived for which none will ring.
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
