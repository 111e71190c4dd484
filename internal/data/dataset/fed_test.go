package dataset

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func fedArray(name, dtype string, values any, shape ...int) batchfile.Array {
	data, _ := binary.Append(nil, binary.LittleEndian, values)
	return batchfile.Array{Name: name, DType: dtype, Shape: shape, Bytes: len(data) / 3, Data: data}
}

// readFed reads a lane of three records, in which one array is replaced. The longest record of the sample has length 1.
func readFed(lane, index int, replacement batchfile.Array) (*nn.Batch, error) {
	all := []batchfile.Array{fedArray("x", "F32", []float32{1, 2, 3}), fedArray("length", "I64", []int64{9, 1, 4}), fedArray("y", "I64", []int64{0, 1, 1})}
	all[index] = replacement
	batch, err := batchfile.Encode(3, all)
	if err != nil {
		return nil, err
	}

	sample := &shard.Manifest{Format: "arrays", Planes: []shard.Plane{
		{Name: "x", Role: shard.RoleX, Type: shard.F32, Count: 1},
		{Name: "length", Role: shard.RoleTokens, Type: shard.U8, Count: 9, Variable: true, Longest: 1},
		{Role: shard.RoleClass, Type: shard.U8, Count: 1},
	}}
	sample.Input.Features = []shard.Feature{{Name: "x", Shape: []int{1}}, {Name: "length", Shape: []int{9}, Tokens: 1, Variable: true}}
	sample.Input.Target = shard.Target{Kind: shard.Class, Classes: 2}
	r, err := NewFedReader(Spec{Options: &Arrays{Target: "y", Classes: 2}}, sample, 2, 5)
	if err != nil {
		return nil, err
	}

	b, _, err := r.Read([]int{lane}, 0, 1, func(firsts []uint32) (io.Reader, error) {
		out := new(bytes.Buffer)
		return out, batchfile.CopyLanes(out, bytes.NewReader(batch), 0, batchfile.Lanes{Firsts: firsts, Count: 2})
	})
	return b, err
}

func TestFedRecordsOfAnyLength(t *testing.T) {
	for _, x := range []batchfile.Array{fedArray("x", "F32", []float32{1, 2, 3}), fedArray("x", "F64", []float64{1, 2, 3}), fedArray("x", "U8", []byte{1, 2, 3})} {
		b, err := readFed(1, 0, x)
		if err != nil || !slices.Equal(b.Inputs[0].F32, []float32{1, 3}) || !slices.Equal(b.Inputs[1].Offsets, []int{0, 9, 13}) || !slices.Equal(b.Targets[0].I32, []int32{0, 1}) {
			t.Errorf("%s: %+v, %v", x.DType, b, err)
		}
	}
}

// A value is checked wherever it is in its record, also if that is packed.
func TestFedValuesMustBeFinite(t *testing.T) {
	const width = 23
	sample := &shard.Manifest{Format: "arrays", Planes: []shard.Plane{{Name: "x", Role: shard.RoleX, Type: shard.F32, Count: width}}}
	sample.Input.Features = []shard.Feature{{Name: "x", Shape: []int{width}}}
	r, err := NewFedReader(Spec{Options: &Arrays{}}, sample, 1, 3)
	if err != nil {
		t.Fatal(err)
	}

	for at := range width {
		for value, fits := range map[float64]bool{-math.MaxFloat32: true, math.NaN(): false, math.Inf(1): false} {
			x := make([]float32, 3*width)
			x[width+at] = float32(value)
			batch, _ := batchfile.Encode(3, []batchfile.Array{fedArray("x", "F32", x, width)})

			b, _, err := r.Read([]int{0}, 0, 0, func([]uint32) (io.Reader, error) { return bytes.NewReader(batch), nil })
			if fits && (err != nil || !slices.Equal(b.Inputs[0].F32, x)) || !fits && !errors.Is(err, batchfile.ErrUnfit) {
				t.Errorf("%v at %d: %v", value, at, err)
			}
		}
	}
}

func TestUnfitFedBatches(t *testing.T) {
	for _, c := range []struct {
		index int
		array batchfile.Array
		want  string
	}{
		{0, fedArray("x", "F32", []float32{1, float32(math.NaN()), 3}), `record 2: array "x" has NaN`},
		{0, fedArray("x", "F32", make([]float32, 6), 2), `expects: array "x" has the shape (3, 2)`},
		{0, fedArray("x", "F64", make([]float32, 3)), "needs 24 bytes, but it has 12"},
		{0, fedArray("x", "F32", make([]float32, 3), -1, -1), "records are empty"},
		{0, fedArray("z", "F32", make([]float32, 3)), `no array "x"`},
		{1, fedArray("length", "I32", []int32{1, 10, 1}), "the lengths 1 to 9"},
		{2, fedArray("y", "U8", []byte{0, 2, 0}), "the classes are 0 to 1"},
	} {
		if _, err := readFed(0, c.index, c.array); !errors.Is(err, batchfile.ErrUnfit) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}
