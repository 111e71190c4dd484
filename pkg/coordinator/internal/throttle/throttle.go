// Package throttle limits how much work of one kind, such as TLS handshakes, runs concurrently.
//
// Go's scheduler has no priorities. If thousands of handshakes are runnable, a Raft heartbeat has to wait for all of
// them, and the leader steps down. With a [Throttle], the heartbeat waits for only a few.
package throttle

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Lease is the longest time for which a task may hold a slot. A task that takes longer is assumed to be waiting for the
// network rather than for a CPU. It continues without its slot, so that slow or dead peers do not block the others.
const Lease = 250 * time.Millisecond

// ErrBusy means that no slot became free in time: the caller should refuse the work.
var ErrBusy = errors.New("the coordinator is busy: too many other requests are waiting")

// Throttle is a semaphore with a fixed number of slots, which it grants in order of arrival.
type Throttle struct {
	slots chan struct{}

	mu      sync.Mutex // guards what follows
	waiting int
	refused time.Time // when TryAcquire last returned ErrBusy
}

// New returns a Throttle with the given number of slots.
func New(slots int) *Throttle { return &Throttle{slots: make(chan struct{}, slots)} }

// Acquire blocks until a slot is free or ctx ends. Calling release frees the slot; it is safe to call it more than
// once.
func (t *Throttle) Acquire(ctx context.Context) (release func(), err error) {
	return t.acquire(ctx, nil)
}

// TryAcquire is like Acquire, but returns ErrBusy if no slot becomes free within the given duration. Use it on behalf
// of peers that would time out during a longer wait.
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

// wait blocks until it gets a slot, the given timer channel fires, or ctx ends.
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

// Congested reports whether any task is waiting for a slot, or a task was refused with ErrBusy after the given time.
func (t *Throttle) Congested(after time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waiting > 0 || t.refused.After(after)
}
