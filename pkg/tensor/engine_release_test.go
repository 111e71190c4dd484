package tensor

import (
	"runtime"
	"testing"
	"weak"
)

// After Release the engine keeps no operand alive, and still computes.
func TestReleaseFreesOperands(t *testing.T) {
	e, err := New(Config{Threads: 2})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	use := func() weak.Pointer[float32] {
		x := make([]float32, 1<<18)
		e.Fill(x, 1)
		if e.Scale(x, 3); x[len(x)-1] != 3 {
			t.Errorf("got %v, want 3", x[len(x)-1])
		}
		return weak.Make(&x[0])
	}
	for range 2 {
		operand := use()
		e.Release()
		if runtime.GC(); operand.Value() != nil {
			t.Error("the operand is still reachable")
		}
	}
}
