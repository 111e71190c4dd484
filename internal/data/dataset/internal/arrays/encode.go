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

// encoder validates the values of one input or target, and converts them to the type of its stored column.
type encoder struct {
	shard.Plane
	index    int // the column's index in shard.Manifest.Planes
	shape    []int
	ids      int  // the number of tokens or classes; 0 for numbers
	ignore   *int // the target value to mask out (see Arrays.Ignore), or nil
	integers bool // true if the source array holds integers, which float32 must represent exactly
	finite   bool // true if -inf is an error, like NaN and +inf
	longest  int  // longest is the maximum length if the input holds sequence lengths (see Arrays.Lengths), and 0 otherwise.
	// plane is set only for an input of sequence lengths. It points to the buffer that holds this column of the encoded
	// record, which the encoder truncates to the record's length.
	plane *[]byte

	out, mask []byte // the encoded values of the latest record; mask is nil if ignore is nil
}

// newEncoders returns an encoder for each input, followed by one for the target if m has a target column. planes holds
// a buffer for each stored column of one record, and the encoders write to those buffers.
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

// encode validates and stores the values of one record. An error reads like "has NaN at [2, 0]…", so the caller must
// put the array's name before it.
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

// numbers stores values as float32. It returns the index of the first invalid value, or -1 if all are valid.
func (e *encoder) numbers(values []float64) int {
	limit := math.MaxFloat32
	if e.integers {
		limit = maxExact
	}
	for i, v := range values {
		// Inputs may contain -inf, because additive masks use it.
		if !(math.Abs(v) <= limit) && !(math.IsInf(v, -1) && e.Role == shard.RoleX && !e.finite) {
			return i
		}
		binary.LittleEndian.PutUint32(e.out[4*i:], math.Float32bits(float32(v)))
	}
	return -1
}

// length encodes a sequence length n as n tokens with id 0. It returns -1 if the length is valid. Otherwise it returns
// 0, the index of the invalid value.
func (e *encoder) length(values []float64) int {
	if v := values[0]; v < 1 || v > float64(e.longest) || v != math.Trunc(v) {
		return 0
	}
	*e.plane = (*e.plane)[:int(values[0])]
	return -1
}

// wholeNumbers stores token ids, classes or bytes. It returns the index of the first invalid value, or -1 if all are
// valid. An ignored class is stored as class 0, with a mask of 0.
func (e *encoder) wholeNumbers(values []float64) int {
	limit := float64(e.ids)
	if e.ids == 0 {
		limit = 1 << 8
	}
	for i, v := range values {
		if e.ignore != nil {
			e.mask[i] = 1
			if v == float64(*e.ignore) {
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

// place formats the position of a record's element i for an error message, such as " at [2, 0]".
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

// advice returns the end of the error message for the invalid value v, which explains the problem and how to fix it.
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
		return fmt.Sprintf(", but the classes are 0 to %d; correct it, or use %s to ignore such targets", e.ids-1, remedy.Set("data.ignore", int64(v)))
	case e.Role == shard.RoleClass:
		return fmt.Sprintf(", but the classes are 0 to %d; correct it, raise data.classes, or use %s to ignore such targets",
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
