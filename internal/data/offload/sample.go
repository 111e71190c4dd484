package offload

import "sync"

// These are the bounds on the interval between two remote results that are verified locally. They are prime, so that
// every worker gets checked even if the workers take turns.
const (
	minCheckGap = 17
	maxCheckGap = 127
)

// sample chooses which results from other machines are recomputed locally as a spot check. The interval between two
// checks is the number of results so far, divided by the number of tasks that those machines can run at once, and is
// kept between minCheckGap and maxCheckGap. Checks thus become rarer as the work goes on. A sample is safe for
// concurrent use.
type sample struct {
	mu           sync.Mutex // guards the fields below
	slots        int        // the most tasks that the other machines have been able to run at once
	results, due int
}

func (s *sample) grow(slots int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slots = max(s.slots, slots)
}

// next counts a result from another machine, and reports whether to verify it by recomputing it locally.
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
