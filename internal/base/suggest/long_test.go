package suggest

import (
	"strings"
	"testing"
)

// A request may hold megabytes where a category belongs.
func TestLongTextIsCheap(t *testing.T) {
	text := strings.Repeat("x", 10_000)
	if n := testing.AllocsPerRun(1, func() { Word(text, []string{"north", "south", "y" + text}) }); n > 1000 {
		t.Errorf("%v allocations", n)
	}
}
