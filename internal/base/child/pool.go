package child

import (
	"context"
	"sync"
)

// pool keeps the memory of all children together within the limit of one. Otherwise they could
// exhaust a container, whose runtime may then kill all of its processes.
type pool struct {
	limit int64

	mu      sync.Mutex
	members map[*member]bool
}

// member is a running child.
type member struct {
	kill context.CancelFunc
	done chan struct{} // closed when it has ended
	// The pool's lock guards these.
	bytes int64
	after []*member // the children that it was killed for
}

func (p *pool) join(kill context.CancelFunc) *member {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := &member{kill: kill, done: make(chan struct{})}
	p.members[m] = true
	return m
}

// leave returns the children that must end before m is tried again; none unless it was killed for them.
func (p *pool) leave(m *member) []*member {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.members, m)
	close(m.done)
	return m.after
}

// update notes the memory of a child, and kills the largest if all need too much. One that is
// alone watches itself.
func (p *pool) update(m *member, bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m.bytes = bytes
	var total int64
	largest := m
	for other := range p.members {
		if total += other.bytes; other.bytes > largest.bytes {
			largest = other
		}
	}
	if total <= p.limit || largest.bytes == total || !p.members[m] {
		return
	}
	delete(p.members, largest)
	for other := range p.members {
		largest.after = append(largest.after, other)
	}
	largest.kill()
}

// await waits until the children have ended.
func await(ctx context.Context, children []*member) error {
	for _, m := range children {
		select {
		case <-m.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
