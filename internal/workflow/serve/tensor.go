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

// tensor is the JSON form of an output tensor in the Open Inference Protocol. Without Data, it also serves as the
// metadata of an input or output.
type tensor struct {
	Name       string           `json:"name"`
	Datatype   string           `json:"datatype"`
	Shape      []int            `json:"shape"`
	Parameters tensorParameters `json:"parameters,omitzero"`
	Data       []any            `json:"data,omitzero"`
}

// inputTensor is an input tensor in the Open Inference Protocol. Its data stays raw JSON until the number of elements
// has been checked.
type inputTensor struct {
	Name       string          `json:"name"`
	Datatype   string          `json:"datatype"`
	Shape      []int           `json:"shape"`
	Parameters inputParameters `json:"parameters"`
	Data       json.RawMessage `json:"data"`
}

// maxRank is the maximum number of dimensions of an input tensor. A batch of images needs four. Only a model that reads
// arrays of a higher rank accepts more.
const maxRank = 4

type inputParameters struct {
	Size *int `json:"binary_data_size"`
}

func (inputParameters) unapplied() unapplied {
	return unapplied{"content_type": contentTypes, "shared_memory_region": {`""`}}
}

// tensorParameters holds the parameters of the protocol's binary tensor extension, in which tensor data follows the
// JSON as raw bytes.
type tensorParameters struct {
	Size *int `json:"binary_data_size,omitempty"`
}

// These are the Open Inference Protocol datatypes that outputs can have.
const (
	typeBytes = "BYTES"
	typeFloat = "FP64"
)

// elementReader returns the size in bytes of one element of a numeric datatype, and a function that decodes such an
// element. For other datatypes it returns 0 and nil.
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

// orMissing converts NaN to nil, because NumPy and pandas use NaN for missing values. Other numbers are returned
// unchanged.
func orMissing[F float32 | float64](v F) any {
	if math.IsNaN(float64(v)) {
		return nil
	}
	return v
}

// length returns the number of elements that the tensor's shape implies.
func (t *inputTensor) length() (int, error) {
	n := 1
	for _, size := range t.Shape {
		if size < 0 {
			return 0, fmt.Errorf("the tensor's shape %v has a negative dimension", t.Shape)
		}
		if size > 0 && n > math.MaxInt32/size {
			return 0, fmt.Errorf("the tensor's shape %v is too large: a tensor may have at most %d elements", t.Shape, math.MaxInt32)
		}
		n *= size
	}
	return n, nil
}

// elements returns the values of an input tensor in row-major order. The argument is the tensor's binary data, or nil
// if the data is in the JSON.
func (t *inputTensor) elements(raw []byte) (values []any, err error) {
	n, err := t.length()
	switch size, read := elementReader(t.Datatype); {
	case err != nil:
	case read == nil && t.Datatype != typeBytes:
		err = fmt.Errorf("the tensor has the datatype %q; expected BYTES, BOOL, or a numeric type such as INT64 or FP32", t.Datatype)
	case raw == nil && countValues(t.Data, anyDepth) > maxValues+2*n:
		err = fmt.Errorf("the tensor has more than the %d elements of the shape %v", n, t.Shape)
	case raw == nil:
		var nested []any
		if t.Data != nil && decodeJSON(t.Data, &nested) != nil {
			return nil, errors.New("the tensor's data must be a JSON array")
		}
		values = flatten(nil, nested)
	case read == nil:
		values, err = splitBytes(raw, n)
	case len(raw) != n*size:
		err = fmt.Errorf("the tensor has %d bytes, but the shape %v of %s needs %d", len(raw), t.Shape, t.Datatype, n*size)
	default:
		for i := range n {
			values = append(values, read(raw[i*size:]))
		}
	}
	if err == nil && len(values) != n {
		err = fmt.Errorf("the tensor has %d elements, but the shape %v needs %d", len(values), t.Shape, n)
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

// splitBytes decodes binary BYTES data, in which each string is prefixed by its 4-byte length. It returns an error if
// there are more than n strings.
func splitBytes(raw []byte, n int) (values []any, err error) {
	for len(raw) > 0 {
		if len(values) == n || len(raw) < 4 || int64(binary.LittleEndian.Uint32(raw)) > int64(len(raw)-4) {
			return nil, fmt.Errorf("the binary data must consist of %d strings, each preceded by its 4-byte length", n)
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
				return nil, errors.New("the tensor has an element that is not an integer from 0 to 255")
			}
			raw = append(raw, byte(pixel))
		}
	}
	n, err := t.length()
	if err == nil && len(raw) != n {
		err = fmt.Errorf("the tensor has %d elements, but the shape %v needs %d", len(raw), t.Shape, n)
	}
	return raw, err
}

// isPunctuation reports whether a character separates the numbers of nested JSON arrays.
func isPunctuation(r rune) bool { return r <= ' ' || r == ',' || r == '[' || r == ']' }

// moveData converts an output tensor to binary form. It appends the tensor's data to the given byte slice, and leaves
// only the data's size in the JSON.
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

// dropNonFinite replaces NaN and infinite values with null, because JSON cannot represent them.
func (t *tensor) dropNonFinite() {
	for i, v := range t.Data {
		if v, ok := v.(float64); ok && (math.IsNaN(v) || math.IsInf(v, 0)) {
			t.Data[i] = nil
		}
	}
}
