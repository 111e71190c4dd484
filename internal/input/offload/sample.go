package offload

import "sync"

// These bound the distance between two results that are computed again. They are prime, so that
// workers who take turns are all checked.
const (
	minCheckGap = 17
	maxCheckGap = 127
)

// sample chooses the results of a pool that are computed again. The gap is the number of results per slot of the
// pool so far, so it reaches its maximum after about three checks per slot. It is safe for concurrent use.
type sample struct {
	mu           sync.Mutex // guards what follows
	slots        int        // the largest size of the pool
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
