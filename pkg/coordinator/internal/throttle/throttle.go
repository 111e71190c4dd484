// Package throttle bounds how much work of one kind runs at once, such as TLS handshakes.
//
// Go's scheduler has no priorities. If thousands of handshakes are runnable, a heartbeat of Raft waits
// for all of them, and the leader loses its lease. Behind a Throttle it waits for a few.
package throttle

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Lease is the longest time for which work holds a slot. Work that takes longer waits for the network, not for
// a CPU. It goes on without its slot, so that slow or dead peers do not block the others.
const Lease = 250 * time.Millisecond

// ErrBusy means that no slot became free in time: the caller should refuse the work.
var ErrBusy = errors.New("too many others wait")

// Throttle hands out a fixed number of slots, in the order of arrival.
type Throttle struct {
	slots chan struct{}

	mu      sync.Mutex // guards what follows
	waiting int
	refused time.Time // when TryAcquire last returned ErrBusy
}

// New returns a Throttle with a number of slots.
func New(slots int) *Throttle { return &Throttle{slots: make(chan struct{}, slots)} }

// Acquire waits for a slot until ctx ends. release frees the slot, and may be called more than once.
func (t *Throttle) Acquire(ctx context.Context) (release func(), err error) {
	return t.acquire(ctx, nil)
}

// TryAcquire is Acquire for a peer that does not wait for ever. It returns ErrBusy after the time patience.
func (t *Throttle) TryAcquire(ctx context.Context, patience time.Duration) (release func(), err error) {
	late := time.NewTimer(patience)
	defer late.Stop()
	return t.acquire(ctx, late.C)
}

func (t *Throttle) acquire(ctx context.Context, late <-chan time.Time) (release func(), err error) {
	select {
	case t.slots <- struct{}{}:
	default:
		if err := t.wait(ctx, late); err != nil {
			return nil, err
		}
	}
	free := sync.OnceFunc(func() { <-t.slots })
	lease := time.AfterFunc(Lease, free)
	return func() {
		lease.Stop()
		free()
	}, nil
}

// wait queues for a slot.
func (t *Throttle) wait(ctx context.Context, late <-chan time.Time) (err error) {
	t.mu.Lock()
	t.waiting++
	t.mu.Unlock()
	select {
	case t.slots <- struct{}{}:
	case <-late:
		err = ErrBusy
	case <-ctx.Done():
		err = ctx.Err()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waiting--
	if errors.Is(err, ErrBusy) {
		t.refused = time.Now()
	}
	return err
}

// Congested reports whether work waits for a slot, or was refused after the given time.
func (t *Throttle) Congested(after time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waiting > 0 || t.refused.After(after)
}
