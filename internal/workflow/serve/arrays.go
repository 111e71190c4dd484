package serve

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// arrayValues returns an upper bound on the number of JSON values in one record whose inputs are arrays, written as
// nested lists.
func (s *signature) arrayValues() (n int) {
	for _, c := range s.columns {
		n += len(c.Shape) * shapes.Size(c.Shape)
	}
	return n
}

// arrays splits an input tensor into one flat slice of numbers per record. The shape argument is the expected shape of
// one record.
func (t *inputTensor) arrays(raw []byte, shape []int) (values []any, err error) {
	size := shapes.Size(shape)
	if len(t.Shape) == 0 || !slices.Equal(t.Shape[1:], shape) && (len(t.Shape) > 1 || size > 1) {
		return nil, fmt.Errorf("the tensor has the shape %v, but its first dimension must be the number of records, "+
			"and the other dimensions must be %v", t.Shape, shape)
	}
	numbers, err := t.numbers(raw)
	for record := range slices.Chunk(numbers, size) {
		values = append(values, record)
	}
	return values, err
}

// numbers returns the values of a numeric input tensor in row-major order. Unlike the elements method, it does not
// allocate an interface value for each number.
func (t *inputTensor) numbers(raw []byte) (all []float64, err error) {
	n, err := t.length()
	size, read := elementReader(t.Datatype)
	switch {
	case err != nil:
		return nil, err
	case read == nil:
		return nil, fmt.Errorf("the tensor has the datatype %q; expected BOOL, or a numeric type such as INT64 or FP32", t.Datatype)
	case len(raw)%size != 0:
		return nil, fmt.Errorf("the tensor has %d bytes, but the shape %v of %s needs %d", len(raw), t.Shape, t.Datatype, n*size)
	}
	for element := range slices.Chunk(raw, size) {
		all = append(all, toFloat(read(element)))
	}
	for word := range bytes.FieldsFuncSeq(t.Data, isPunctuation) {
		v, err := strconv.ParseFloat(string(word), 64)
		if text := string(word); text == "true" || text == "false" {
			v = toFloat(text == "true")
		} else if err != nil {
			return nil, errors.New("the tensor has an element that is not a number")
		}
		all = append(all, v)
	}
	if len(all) != n {
		return nil, fmt.Errorf("the tensor has %d elements, but the shape %v needs %d", len(all), t.Shape, n)
	}
	return all, nil
}

// toFloat converts a value that was decoded by an elementReader to float64. A missing value becomes NaN.
func toFloat(v any) float64 {
	switch v {
	case nil:
		return math.NaN()
	case true:
		return 1
	case false:
		return 0
	}
	return reflect.ValueOf(v).Convert(reflect.TypeFor[float64]()).Float()
}
