package serve

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/x448/float16"
)

// tensor is an output of the Open Inference Protocol, or the metadata of an input or output.
type tensor struct {
	Name       string           `json:"name"`
	Datatype   string           `json:"datatype"`
	Shape      []int            `json:"shape"`
	Parameters tensorParameters `json:"parameters,omitzero"`
	Data       []any            `json:"data,omitzero"`
}

// inputTensor is an input. Its data are decoded only after their number has been checked.
type inputTensor struct {
	Name       string          `json:"name"`
	Datatype   string          `json:"datatype"`
	Shape      []int           `json:"shape"`
	Parameters inputParameters `json:"parameters"`
	Data       json.RawMessage `json:"data"`
}

// maxRank is the largest number of dimensions of an input: that of images.
const maxRank = 4

type inputParameters struct {
	Size *int `json:"binary_data_size"`
}

func (inputParameters) unapplied() unapplied {
	return unapplied{"content_type": contentTypes, "shared_memory_region": {`""`}}
}

// tensorParameters belong to the binary tensor extension, which appends the data to the JSON.
type tensorParameters struct {
	Size *int `json:"binary_data_size,omitempty"`
}

// The datatypes of outputs.
const (
	typeBytes = "BYTES"
	typeFloat = "FP64"
)

// elementReader returns the size of a binary element of a numeric datatype, and its decoder; 0 and
// nil for other datatypes.
func elementReader(datatype string) (size int, read func([]byte) any) {
	le := binary.LittleEndian
	switch datatype {
	case "BOOL":
		return 1, func(b []byte) any { return b[0] != 0 }
	case "UINT8":
		return 1, func(b []byte) any { return b[0] }
	case "INT8":
		return 1, func(b []byte) any { return int8(b[0]) }
	case "UINT16":
		return 2, func(b []byte) any { return le.Uint16(b) }
	case "INT16":
		return 2, func(b []byte) any { return int16(le.Uint16(b)) }
	case "UINT32":
		return 4, func(b []byte) any { return le.Uint32(b) }
	case "INT32":
		return 4, func(b []byte) any { return int32(le.Uint32(b)) }
	case "UINT64":
		return 8, func(b []byte) any { return le.Uint64(b) }
	case "INT64":
		return 8, func(b []byte) any { return int64(le.Uint64(b)) }
	case "FP16":
		return 2, func(b []byte) any { return orMissing(float16.Frombits(le.Uint16(b)).Float32()) }
	case "FP32":
		return 4, func(b []byte) any { return orMissing(math.Float32frombits(le.Uint32(b))) }
	case typeFloat:
		return 8, func(b []byte) any { return orMissing(math.Float64frombits(le.Uint64(b))) }
	}
	return 0, nil
}

// orMissing returns nil for NaN, which is how NumPy and pandas write a missing value.
func orMissing[F float32 | float64](v F) any {
	if math.IsNaN(float64(v)) {
		return nil
	}
	return v
}

// length returns the number of elements that the shape has.
func (t *inputTensor) length() (int, error) {
	n := 1
	for _, size := range t.Shape {
		if size < 0 || size > 0 && n > math.MaxInt32/size {
			return 0, fmt.Errorf("has the shape %v, which is negative or too large", t.Shape)
		}
		n *= size
	}
	return n, nil
}

// elements returns the values of an input in row-major order. raw is its binary data, or nil.
func (t *inputTensor) elements(raw []byte) (values []any, err error) {
	n, err := t.length()
	switch size, read := elementReader(t.Datatype); {
	case err != nil:
	case read == nil && t.Datatype != typeBytes:
		err = fmt.Errorf("has the datatype %q; expected BYTES, BOOL, or one such as INT64 or FP32", t.Datatype)
	case raw == nil && countValues(t.Data, anyDepth) > maxValues+2*n:
		err = fmt.Errorf("has more than the %d elements of the shape %v", n, t.Shape)
	case raw == nil:
		var nested []any
		if t.Data != nil && decodeJSON(t.Data, &nested) != nil {
			return nil, errors.New("has data that are not an array")
		}
		values = flatten(nil, nested)
	case read == nil:
		values, err = splitBytes(raw, n)
	case len(raw) != n*size:
		err = fmt.Errorf("has %d bytes, but the shape %v of %s has %d", len(raw), t.Shape, t.Datatype, n*size)
	default:
		for i := range n {
			values = append(values, read(raw[i*size:]))
		}
	}
	if err == nil && len(values) != n {
		err = fmt.Errorf("has %d elements, but the shape %v has %d", len(values), t.Shape, n)
	}
	return values, err
}

func flatten(to, nested []any) []any {
	for _, v := range nested {
		if inner, ok := v.([]any); ok {
			to = flatten(to, inner)
		} else {
			to = append(to, v)
		}
	}
	return to
}

// splitBytes returns at most n strings, each of which follows its 4-byte length.
func splitBytes(raw []byte, n int) (values []any, err error) {
	for len(raw) > 0 {
		if len(values) == n || len(raw) < 4 || int64(binary.LittleEndian.Uint32(raw)) > int64(len(raw)-4) {
			return nil, fmt.Errorf("is not %d strings that each follow their 4-byte length", n)
		}
		end := 4 + int(binary.LittleEndian.Uint32(raw))
		values, raw = append(values, string(raw[4:end])), raw[end:]
	}
	return values, nil
}

// pixels returns the elements of a UINT8 input.
func (t *inputTensor) pixels(raw []byte) ([]byte, error) {
	if raw == nil {
		for number := range bytes.FieldsFuncSeq(t.Data, isPunctuation) {
			pixel, err := strconv.ParseUint(string(number), 10, 8)
			if err != nil {
				return nil, errors.New("has an element that is not an integer from 0 to 255")
			}
			raw = append(raw, byte(pixel))
		}
	}
	n, err := t.length()
	if err == nil && len(raw) != n {
		err = fmt.Errorf("has %d elements, but the shape %v has %d", len(raw), t.Shape, n)
	}
	return raw, err
}

// isPunctuation reports whether a character separates the numbers of nested JSON arrays.
func isPunctuation(r rune) bool { return r <= ' ' || r == ',' || r == '[' || r == ']' }

// moveData appends the data of an output to raw, and leaves only their size in the JSON.
func (t *tensor) moveData(raw []byte) []byte {
	before := len(raw)
	for _, v := range t.Data {
		switch v := v.(type) {
		case string:
			raw = append(binary.LittleEndian.AppendUint32(raw, uint32(len(v))), v...)
		case float64:
			raw = binary.LittleEndian.AppendUint64(raw, math.Float64bits(v))
		}
	}
	t.Data, t.Parameters.Size = nil, new(len(raw)-before)
	return raw
}

// dropNonFinite replaces the numbers that JSON lacks by null.
func (t *tensor) dropNonFinite() {
	for i, v := range t.Data {
		if v, ok := v.(float64); ok && (math.IsNaN(v) || math.IsInf(v, 0)) {
			t.Data[i] = nil
		}
	}
}
