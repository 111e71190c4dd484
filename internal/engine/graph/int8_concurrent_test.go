package graph

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// zeroStream is a Stream of the given number of zeros.
type zeroStream int

func (zeroStream) Checksum() uint32 { return 0 }

func (n zeroStream) Pieces(_ int, each func([]float32, []uint16) error) error {
	return each(make([]float32, n), nil)
}

// With a matrix for each thread, a large model with a merged adapter would need more memory in int8 than in float32.
func TestMappedMatricesAreLoadedOneAtATime(t *testing.T) {
	eng, err := tensor.New(tensor.Config{Threads: 4})
	if err != nil {
		t.Fatal(err)
	}
	defer eng.Close()

	shape := []int{tensor.Int8Block, tensor.Int8Block}
	var loaded atomic.Int32
	stored := safetensors.Tensor{Shape: shape, F32: []float32{}, Stream: zeroStream(shape[0] * shape[1])}
	mapped := stored.Map(func(w safetensors.Tensor) []float32 {
		if n := loaded.Add(1); n > 1 {
			t.Errorf("%d matrices are in memory at once", n)
		}
		time.Sleep(5 * time.Millisecond) // Give the other threads a chance to load theirs.
		loaded.Add(-1)
		return w.F32
	})

	s := emptyParameters(&Plan{Params: make([]Param, 8)})
	for j := range s.Plan.Params {
		s.Plan.Params[j].Shape, s.Plan.Params[j].Int8 = shape, true
		s.streams[j] = []Stream{mapped.Stream, stored.Stream}[j%2]
	}
	if err := s.QuantizeConcurrently(eng); err != nil {
		t.Fatal(err)
	}
	for j, matrix := range s.Int8 {
		if matrix == nil {
			t.Errorf("matrix %d is not quantized", j)
		}
	}
}
