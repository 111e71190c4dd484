package child

import (
	"context"
	"sync"
)

// pool keeps the total memory of all child processes within the limit that applies to a single child. Otherwise they
// could together exhaust a container, whose runtime may then kill all of its processes.
type pool struct {
	limit int64

	mu      sync.Mutex
	members map[*member]bool
}

// member is a running child.
type member struct {
	kill context.CancelFunc
	done chan struct{} // closed when the child has exited
	// The pool's lock guards the following fields.
	bytes int64
	after []*member // the children that were running when this child was killed to free memory
}

func (p *pool) join(kill context.CancelFunc) *member {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := &member{kill: kill, done: make(chan struct{})}
	p.members[m] = true
	return m
}

// leave removes a child that has exited from the pool. If the child was killed to free memory, leave returns the other
// children, which must finish before its task is retried.
func (p *pool) leave(m *member) []*member {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.members, m)
	close(m.done)
	return m.after
}

// update records the memory usage of a child. If all children together exceed the limit, it kills the largest. A child
// that runs alone is not killed here, because each child also enforces the limit on itself.
func (p *pool) update(m *member, bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m.bytes = bytes
	var total int64
	largest := m
	for other := range p.members {
		total += other.bytes
		if other.bytes > largest.bytes {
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
