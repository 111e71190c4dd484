package graph

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Tensor is a named view of parameters or of other training state. Exactly one of its
// slices is set.
type Tensor struct {
	Name  string
	Shape []int
	F32   []float32
	I32   []int32
	// BF16 holds bfloat16 numbers, which are the upper halves of float32s. This package returns a tensor in bfloat16
	// only if the tensor was passed to it in that type.
	BF16 []uint16
	// Stream, if not nil, supplies the elements from a file instead of from memory. Either F32 or BF16 is then an
	// empty, non-nil slice that indicates their type. Only weights that are computed in int8 stay in their file like
	// this. Load reads the elements into memory.
	Stream Stream `json:"-"`
}

// Stream reads the elements of a tensor from a file. Several goroutines may use it at once.
type Stream interface {
	// Pieces reads the tensor in consecutive pieces of n elements, and passes every piece to the callback. The last
	// piece may be shorter. A piece is passed in the slice that matches the tensor's type, and is valid only during the
	// callback. If Pieces returns an error, none of the pieces may be used.
	Pieces(n int, each func(f32 []float32, bf16 []uint16) error) error
	// Checksum returns a checksum of the elements. It guards against accidental changes, but not against deliberate
	// ones.
	Checksum() uint32
}

// Load returns the tensor with its elements in memory.
func (t Tensor) Load() (Tensor, error) {
	if t.Stream == nil {
		return t, nil
	}
	loaded, n := Tensor{Name: t.Name, Shape: t.Shape}, shapes.Size(t.Shape)
	if t.BF16 != nil {
		loaded.BF16 = make([]uint16, 0, n)
	} else {
		loaded.F32 = make([]float32, 0, n)
	}
	err := t.Stream.Pieces(1<<16, func(f32 []float32, bf16 []uint16) error {
		loaded.F32, loaded.BF16 = append(loaded.F32, f32...), append(loaded.BF16, bf16...)
		return nil
	})
	return loaded, err
}

// pieces passes the elements of t to the callback in consecutive pieces of n elements, converted to float32. The last
// piece may be shorter.
func pieces(eng *tensor.Engine, t Tensor, n int, each func([]float32)) error {
	wide := make([]float32, n)
	widen := func(f32 []float32, bf16 []uint16) error {
		for piece := range slices.Chunk(f32, n) {
			each(wide[:copy(wide, piece)])
		}
		for piece := range slices.Chunk(bf16, n) {
			eng.GatherBF16(wide, piece, []int32{0}, len(piece)) // Convert the piece as a table of one row.
			each(wide[:len(piece)])
		}
		return nil
	}
	if t.Stream != nil {
		return t.Stream.Pieces(n, widen)
	}
	return widen(t.F32, t.BF16)
}

// Widen converts a bfloat16 tensor to a new float32 tensor with the same values. It returns any other tensor unchanged,
// and also one whose elements are still in a file (see Load).
func (t Tensor) Widen() Tensor {
	if t.BF16 == nil || t.Stream != nil {
		return t
	}
	wide := Tensor{Name: t.Name, Shape: t.Shape, F32: make([]float32, len(t.BF16))}
	CopyTensor(t, wide.F32, 0)
	return wide
}

// holds reports whether the tensor has n elements, all of one type.
func holds(t Tensor, n int) bool {
	if t.Stream != nil {
		n = 0
	}
	return len(t.F32)+len(t.I32)+len(t.BF16) == n && max(len(t.F32), len(t.I32), len(t.BF16)) == n && (t.BF16 == nil || len(t.BF16) == n)
}

// CopyTensor copies the elements of t to dst as float32, starting at the given index in t, until dst is full or t ends.
// It returns the number of elements copied.
func CopyTensor(t Tensor, dst []float32, from int) int {
	if t.BF16 == nil {
		return copy(dst, t.F32[from:])
	}
	n := min(len(dst), len(t.BF16)-from)
	dst = dst[:n]
	for i, half := range t.BF16[from:][:n] {
		dst[i] = math.Float32frombits(uint32(half) << 16)
	}
	return n
}

// sameNumbers reports whether two floating-point tensors of the same size are bit-identical after conversion to
// float32.
func sameNumbers(t Tensor, u Tensor) bool {
	if t.Stream != nil || u.Stream != nil {
		return t.Stream == u.Stream
	}
	if len(t.F32) > 0 && len(u.F32) > 0 && &t.F32[0] == &u.F32[0] || len(t.BF16) > 0 && len(u.BF16) > 0 && &t.BF16[0] == &u.BF16[0] {
		return true
	}
	return slices.EqualFunc(t.Widen().F32, u.Widen().F32, func(a, b float32) bool { return math.Float32bits(a) == math.Float32bits(b) })
}

// MatchTensors checks that the tensors in the second list have exactly the names and shapes of those in the first, and
// returns them indexed by name.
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
