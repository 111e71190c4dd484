package arrays

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"reflect"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// values returns the encoder for records that are Go values. A record is a map from input name to values. If there is
// only one input, its values may be given directly.
func (o *Arrays) values(m *shard.Manifest) (core.ValueEncoder, error) {
	encoders, planes := o.newEncoders(m)
	var flat []float64
	encode := func(record any) (_ core.Record, err error) {
		named, ok := record.(map[string]any)
		if !ok && len(encoders) > 1 {
			return core.Record{}, fmt.Errorf("the record must be an object with the inputs %s", wording.ClipList(inputsOf(m)))
		}
		for _, e := range encoders {
			value := record
			if ok {
				value = named[e.Name]
			}
			if value == nil {
				return core.Record{}, fmt.Errorf("the input %q is missing; add it as an array of shape %s", e.Name, wording.Shape(e.shape))
			}
			var fits bool
			if flat, fits = flatten(flat[:0], reflect.ValueOf(value), e.shape, e.Count); !fits {
				return core.Record{}, fmt.Errorf("input %q is not an array of numbers of shape %s; give nested lists of that shape, or one list of %s",
					e.Name, wording.Shape(e.shape), wording.Plural(e.Count, "number"))
			}
			if err := e.encode(flat); err != nil {
				return core.Record{}, fmt.Errorf("input %q %w", e.Name, err)
			}
		}
		return core.NewRecord(planes...), nil
	}
	return func(context.Context, iter.Seq[any]) core.EncodeValue { return encode }, nil
}

func inputsOf(m *shard.Manifest) (names []string) {
	for _, f := range m.Input.Features {
		names = append(names, f.Name)
	}
	return names
}

// flatten appends the numbers in v to dst. It reports whether v holds exactly count numbers, either nested according to
// shape or in one flat list.
func flatten(dst []float64, v reflect.Value, shape []int, count int) (_ []float64, ok bool) {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if v.Kind() != reflect.Slice && v.Kind() != reflect.Array {
		x, ok := number(v)
		return append(dst, x), ok && count == 1
	}
	switch {
	case len(shape) > 0 && v.Len() == shape[0]:
		shape = shape[1:]
	case len(shape) > 0 && v.Len() == count:
		shape = nil
	default:
		return dst, false
	}
	ok = true
	for i := 0; ok && i < v.Len(); i++ {
		dst, ok = flatten(dst, v.Index(i), shape, count/v.Len())
	}
	return dst, ok
}

// number returns the value of a number or a boolean.
func number(v reflect.Value) (x float64, ok bool) {
	switch {
	case v.CanFloat():
		return v.Float(), true
	case v.CanInt():
		return float64(v.Int()), true
	case v.CanUint():
		return float64(v.Uint()), true
	case v.Kind() == reflect.Bool && v.Bool():
		return 1, true
	case v.Kind() == reflect.String && v.Type() == reflect.TypeFor[json.Number]():
		x, err := json.Number(v.String()).Float64()
		return x, err == nil
	}
	return 0, v.Kind() == reflect.Bool
}
