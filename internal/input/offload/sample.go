package offload

import "sync"

// These are the bounds on the interval between two remote results that are verified locally. They are prime, so that
// every worker gets checked even if the workers take turns.
const (
	minCheckGap = 17
	maxCheckGap = 127
)

// sample chooses which remote results are recomputed locally as a spot check. The interval between checks is the number
// of results so far divided by the pool's size, so it reaches its maximum after about three checks per slot of the
// pool. A sample is safe for concurrent use.
type sample struct {
	mu           sync.Mutex // guards the fields below
	slots        int        // the largest size that the pool has had
	results, due int
}

func (s *sample) grow(slots int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slots = max(s.slots, slots)
}

// next counts a result, and reports whether to check it.
func (s *sample) next() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.results++
	if s.results < s.due {
		return false
	}
	s.due = s.results + min(max(s.results/max(s.slots, 1), minCheckGap), maxCheckGap)
	return true
}
