package priority

import (
	"testing"
)

func TestOnlyJoinedWorkersYieldByDefault(t *testing.T) {
	for text, want := range map[string][2]bool{"": {false, true}, "low": {true, true}, "normal": {false, false}} {
		var l Level
		if err := l.Set(text); err != nil || [2]bool{l.Yields(false), l.Yields(true)} != want {
			t.Errorf("%q: yields %t, and if joined %t: %v", text, l.Yields(false), l.Yields(true), err)
		}
	}
	if new(Level).Set("high") == nil {
		t.Error("an unknown level is accepted")
	}
}
