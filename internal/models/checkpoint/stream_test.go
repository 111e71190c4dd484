package checkpoint

import (
	"bytes"
	"errors"
	"io"
	"runtime"
	"slices"
	"testing"
)

// Writing, verifying and reading in place allocate a small fraction of the state.
func TestStreamingNeedsNoCopy(t *testing.T) {
	const n = 1 << 20
	weights, into := slices.Repeat([]float32{1.5}, n), make([]float32, n)
	state := &State{Job: "j", Tensors: []Tensor{{Name: "w", Shape: []int{n}, F32: weights}, {Name: "count", Shape: []int{1}, I32: []int32{7}}}}
	var file bytes.Buffer
	if _, _, err := Encode(&file, state); err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _, encodeErr := Encode(io.Discard, state)
	_, verifyErr := Verify(bytes.NewReader(file.Bytes()))
	got, err := DecodeInto(bytes.NewReader(file.Bytes()), func(head *State) ([]Tensor, error) {
		if head.Job != "j" {
			t.Errorf("head %+v", head)
		}
		return []Tensor{{Name: "w", Shape: []int{n}, F32: into}}, nil
	})
	runtime.ReadMemStats(&after)
	if err := errors.Join(encodeErr, verifyErr, err); err != nil {
		t.Fatal(err)
	}
	if &got.Tensors[0].F32[0] != &into[0] || !slices.Equal(into, weights) || got.Tensors[1].I32[0] != 7 {
		t.Error("the state did not arrive in the buffer")
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > n {
		t.Errorf("allocated %d bytes for a state of %d", allocated, 4*n)
	}
	file.Bytes()[n] ^= 1
	if _, err := Verify(&file); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a flipped bit: %v", err)
	}
}
