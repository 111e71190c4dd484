package allreduce

import (
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// newEngine returns what a ring adds with.
func newEngine(t testing.TB) *tensor.Engine {
	e, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// TestAddAtEveryAlignment adds payloads at every alignment to vectors of every short length, between guard words.
func TestAddAtEveryAlignment(t *testing.T) {
	engine := newEngine(t)
	for n := range 20 {
		for offset := range 4 {
			payload := make([]float32, n)
			for i := range payload {
				payload[i] = float32(i) + 0.5
			}
			const guard = -77
			got := make([]float32, n+2)
			for i := range got {
				got[i] = guard
			}
			add(engine, got[1:n+1], append(make([]byte, offset, offset+4*n), bytesOf(payload)...)[offset:])
			for i, g := range got {
				want := float32(guard)
				if i > 0 && i <= n {
					want += payload[i-1]
				}
				if g != want {
					t.Fatalf("n %d, offset %d: element %d is %g, want %g", n, offset, i-1, g, want)
				}
			}
		}
	}
}
