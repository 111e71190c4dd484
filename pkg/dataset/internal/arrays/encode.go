package arrays

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// encoder checks the values of one input or target, and stores them as its plane says.
type encoder struct {
	shard.Plane
	index    int // of the plane
	shape    []int
	ids      int     // the number of tokens or classes; 0 for numbers
	ignore   *int    // as Arrays.Ignore
	integers bool    // the numbers were integers, and must stay exact
	finite   bool    // -inf is an error too
	longest  int     // of a length; otherwise 0
	plane    *[]byte // of the record; a length cuts it

	out, mask []byte // of the last record; mask is nil without ignore
}

// newEncoders returns the encoders of the inputs, then that of the target if m has its plane, and the memory of all planes.
func (o *Arrays) newEncoders(m *shard.Manifest) (all []*encoder, planes [][]byte) {
	planes = make([][]byte, len(m.Planes))
	for i, p := range m.Planes {
		planes[i] = make([]byte, p.Bytes())
		switch {
		case p.Variable:
			all = append(all, &encoder{Plane: shard.Plane{Name: p.Name, Count: 1}, shape: []int{1}, longest: p.Count, plane: &planes[i]})
		case i < len(m.Input.Features):
			finite := slices.Contains(o.Finite, p.Name) || len(m.Input.Features) == 1 && slices.Contains(o.Finite, loneName)
			all = append(all, &encoder{Plane: p, index: i, shape: m.Input.Features[i].Shape, ids: m.Input.Features[i].Tokens, finite: finite, out: planes[i]})
		case p.Role == shard.RoleMask:
			all[i-1].ignore, all[i-1].mask = o.Ignore, planes[i]
		default:
			all = append(all, &encoder{Plane: p, index: i, shape: m.Input.Target.Shape, ids: m.Input.Target.Classes, out: planes[i]})
		}
	}
	return all, planes
}

// encode stores a record. The error continues a sentence that names the array.
func (e *encoder) encode(values []float64) error {
	store := e.numbers
	if e.longest > 0 {
		store = e.length
	} else if e.Type != shard.F32 {
		store = e.wholeNumbers
	}
	i := store(values)
	if i < 0 {
		return nil
	}
	text := strconv.FormatFloat(values[i], 'g', -1, 64)
	if math.Abs(values[i]) < 1<<53 && values[i] == math.Trunc(values[i]) {
		text = strconv.FormatFloat(values[i], 'f', 0, 64)
	}
	return fmt.Errorf("has %s%s%s", text, e.place(i), e.advice(values[i]))
}

// numbers stores float32. It returns the index of the first bad value, or -1.
func (e *encoder) numbers(values []float64) int {
	limit := math.MaxFloat32
	if e.integers {
		limit = maxExact
	}
	for i, v := range values {
		if !(math.Abs(v) <= limit) && !(math.IsInf(v, -1) && e.Role == shard.RoleX && !e.finite) { // an additive mask has -inf
			return i
		}
		binary.LittleEndian.PutUint32(e.out[4*i:], math.Float32bits(float32(v)))
	}
	return -1
}

// length is numbers for a length, which is stored as that many tokens 0.
func (e *encoder) length(values []float64) int {
	if v := values[0]; v < 1 || v > float64(e.longest) || v != math.Trunc(v) {
		return 0
	}
	*e.plane = (*e.plane)[:int(values[0])]
	return -1
}

// wholeNumbers is numbers for ids and bytes. An ignored class is stored as class 0.
func (e *encoder) wholeNumbers(values []float64) int {
	limit := float64(e.ids)
	if e.ids == 0 {
		limit = 1 << 8
	}
	for i, v := range values {
		if e.ignore != nil {
			if e.mask[i] = 1; v == float64(*e.ignore) {
				v, e.mask[i] = 0, 0
			}
		}
		if !(v >= 0 && v < limit) || v != float64(int32(v)) {
			return i
		}
		switch e.Type {
		case shard.U8:
			e.out[i] = byte(v)
		case shard.U16:
			binary.LittleEndian.PutUint16(e.out[2*i:], uint16(v))
		default:
			binary.LittleEndian.PutUint32(e.out[4*i:], uint32(v))
		}
	}
	return -1
}

// place says where element i of a record is.
func (e *encoder) place(i int) string {
	if e.Count == 1 {
		return ""
	}
	index := make([]string, len(e.shape))
	for axis, n := range slices.Backward(e.shape) {
		index[axis], i = strconv.Itoa(i%n), i/n
	}
	return " at [" + strings.Join(index, ", ") + "]"
}

// remedy says why a value is bad, and what to do.
func (e *encoder) advice(v float64) string {
	whole := v == math.Trunc(v) && !math.IsInf(v, 0)
	switch {
	case e.longest > 0:
		return fmt.Sprintf(", but data.lengths allows the lengths 1 to %d; correct it", e.longest)
	case e.Role == shard.RoleTokens && !whole:
		return ", which is not a token id; correct it, or remove the input from data.tokens if it holds numbers"
	case e.Role == shard.RoleTokens && v < 0:
		return ", but token ids begin at 0; correct it"
	case e.Role == shard.RoleTokens:
		return fmt.Sprintf(", but the vocabulary has the tokens 0 to %d; correct it, or train with a larger size in data.tokens", e.ids-1)
	case e.Role == shard.RoleClass && !whole:
		return ", which is not a class; correct it, or remove data.classes if the target holds numbers"
	case e.Role == shard.RoleClass && v < 0:
		return fmt.Sprintf(", but the classes are 0 to %d; correct it, or use %s to leave such targets out", e.ids-1, remedy.Set("data.ignore", int64(v)))
	case e.Role == shard.RoleClass:
		return fmt.Sprintf(", but the classes are 0 to %d; correct it, raise data.classes, or use %s to leave such targets out",
			e.ids-1, remedy.Set("data.ignore", int64(v)))
	case e.Type == shard.U8:
		return ", but the training array holds bytes or booleans; save both with the same dtype"
	case math.IsNaN(v) || math.IsInf(v, 0):
		return "; replace it by a number, or remove the record"
	case e.integers:
		return fmt.Sprintf(", but float32 holds integers exactly only up to %d; rescale the array, or convert it to float32 if rounding does no harm", maxExact)
	}
	return ", which is too large for float32; rescale the array"
}
