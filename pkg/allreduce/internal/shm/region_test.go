package shm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"
)

func header(size uint32) *Header {
	h := Header{1, 2, 3}
	binary.LittleEndian.PutUint32(h[HeaderSize-4:], size)
	return &h
}

// Descriptors arrive unchanged and in order, and none names memory outside of the region.
func TestQueue(t *testing.T) {
	memory := make([]byte, regionSize)
	sender, receiver := newRegion(memory), newRegion(memory)
	cases := []struct {
		slot, size uint32
		refused    bool
	}{{0, SlotSize, false}, {slots - 1, 4, false}, {slots, 4, true}, {1 << 31, 4, true}, {1, SlotSize + 4, true}, {1, 1 << 31, true}, {NoSlot, 4 * SlotSize, false}}
	for range QueueLen { // wraps around several times
		for _, c := range cases {
			if wake, err := sender.queue.push(header(c.size), c.slot); wake || err != nil {
				t.Fatalf("push: %v %v", wake, err)
			}
		}
		for _, c := range cases {
			h, slot, ok, err := receiver.Receive()
			if ok == c.refused || errors.Is(err, ErrCorrupt) != c.refused {
				t.Fatalf("slot %d of %d bytes: %v %v, want refused: %v", c.slot, c.size, ok, err, c.refused)
			}
			if ok && (h != *header(c.size) || slot != c.slot) {
				t.Fatalf("got %v in slot %d, want %d bytes in slot %d", h, slot, c.size, c.slot)
			}
		}
	}
	if _, _, ok, _ := receiver.Receive(); ok {
		t.Error("an empty queue has a message")
	}
	for range QueueLen {
		if _, _, err := sender.Send(header(0), nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := sender.Send(header(0), nil); err == nil {
		t.Error("a full queue takes a message")
	}
}

// The doorbell rings once, and only if the receiver sleeps.
func TestDoorbell(t *testing.T) {
	memory := make([]byte, regionSize)
	sender, receiver := newRegion(memory), newRegion(memory)
	if !receiver.Sleep() {
		t.Fatal("the receiver does not sleep although the queue is empty")
	}
	for i, want := range []bool{true, false} {
		if _, wake, err := sender.Send(header(0), nil); err != nil || wake != want {
			t.Errorf("message %d wakes the receiver: %v, want %v, %v", i, wake, want, err)
		}
	}
	if receiver.Sleep() {
		t.Error("the receiver sleeps although the queue has messages")
	}
	if _, wake, err := sender.Send(header(0), nil); err != nil || wake {
		t.Errorf("the doorbell rings for a receiver that is awake, %v", err)
	}
}

// TestSlots: payloads lie in slots until they are released, and go over the stream if
// there is none.
func TestSlots(t *testing.T) {
	m := newRegion(make([]byte, regionSize))
	payload := bytes.Repeat([]byte{1, 2, 3, 4}, 1000)
	for i := range uint32(slots) {
		payload[0] = byte(i)
		if slot := m.place(payload); slot != i {
			t.Fatalf("payload %d lies in slot %d", i, slot)
		}
	}
	if m.place(payload) != NoSlot {
		t.Error("there is room in a full region")
	}
	if got := m.Slot(5); got[0] != 5 || !bytes.Equal(got[1:len(payload)], payload[1:]) {
		t.Error("slot 5 does not hold payload 5")
	}
	m.Release(5)
	if slot := m.place(payload); slot != 5 {
		t.Errorf("the free slot is 5, not %d", slot)
	}
	m.Release(5)
	if m.place(make([]byte, SlotSize+4)) != NoSlot {
		t.Error("a payload longer than a slot takes one")
	}
}
