package number

import "testing"

func TestPosition(t *testing.T) {
	for cursor, want := range map[[2]int64]string{{0, 0}: "the start", {0, 5}: "epoch 1 step 5", {1, 0}: "the end of epoch 1", {59, 1}: "epoch 60 step 1"} {
		if got := Position(cursor[0], cursor[1]); got != want {
			t.Errorf("%v: %q, want %q", cursor, got, want)
		}
	}
}
