package graph

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
)

// Tensor is a named view of parameters or of other training state. Exactly one of its
// slices is set.
type Tensor struct {
	Name  string
	Shape []int
	F32   []float32
	I32   []int32
	// BF16 holds bfloat16 numbers, the upper halves of float32. A tensor that this package returns
	// has it only if it was given as bfloat16.
	BF16 []uint16
}

// Widen returns a bfloat16 tensor as a new float32 tensor of the same numbers, and any other as it is.
func (t Tensor) Widen() Tensor {
	if t.BF16 == nil {
		return t
	}
	wide := Tensor{Name: t.Name, Shape: t.Shape, F32: make([]float32, len(t.BF16))}
	CopyTensor(t, wide.F32, 0)
	return wide
}

// holds reports whether the tensor has n elements, all of one type.
func holds(t Tensor, n int) bool {
	return len(t.F32)+len(t.I32)+len(t.BF16) == n && max(len(t.F32), len(t.I32), len(t.BF16)) == n && (t.BF16 == nil || len(t.BF16) == n)
}

// CopyTensor copies as many floating-point numbers as fit into dst, from element from on, and returns their count.
func CopyTensor(t Tensor, dst []float32, from int) int {
	if t.BF16 == nil {
		return copy(dst, t.F32[from:])
	}
	n := min(len(dst), len(t.BF16)-from)
	for i := range dst[:n] {
		dst[i] = math.Float32frombits(uint32(t.BF16[from+i]) << 16)
	}
	return n
}

// sameNumbers reports whether two floating-point tensors of one size are bit-identical as float32.
func sameNumbers(t Tensor, u Tensor) bool {
	if len(t.F32) > 0 && len(u.F32) > 0 && &t.F32[0] == &u.F32[0] || len(t.BF16) > 0 && len(u.BF16) > 0 && &t.BF16[0] == &u.BF16[0] {
		return true
	}
	return slices.EqualFunc(t.Widen().F32, u.Widen().F32, func(a, b float32) bool { return math.Float32bits(a) == math.Float32bits(b) })
}

// MatchTensors returns the tensors by name, if their names and shapes are exactly those of want.
func MatchTensors(want, tensors []Tensor) (map[string]Tensor, error) {
	found, known := make(map[string]Tensor, len(tensors)), make(map[string]bool, len(want))
	for _, f := range tensors {
		found[f.Name] = f
	}
	for _, w := range want {
		f, ok := found[w.Name]
		switch {
		case !ok:
			return nil, fmt.Errorf("nn: tensor %q is missing", w.Name)
		case !slices.Equal(f.Shape, w.Shape) || len(f.I32) != len(w.I32) || !holds(f, shapes.Size(w.Shape)):
			return nil, fmt.Errorf("nn: tensor %q has shape %s; the network needs %s", w.Name, shapes.String(f.Shape), shapes.String(w.Shape))
		}
		known[w.Name] = true
	}
	for _, f := range tensors {
		if !known[f.Name] {
			return nil, fmt.Errorf("nn: tensor %q does not belong to this network", f.Name)
		}
	}
	return found, nil
}
