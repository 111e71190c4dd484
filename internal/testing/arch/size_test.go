package arch

import "testing"

// Caps, in lines. Files should mostly stay below 350.
const (
	fileCap     = 400
	testFileCap = 600
)

func TestSizes(t *testing.T) {
	for _, s := range sources(t) {
		limit := fileCap
		if s.test {
			limit = testFileCap
		}
		if !s.generated && s.lines > limit {
			t.Errorf("%s: %d lines, at most %d: split it", s.name, s.lines, limit)
		}
	}
}
