package arrays

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Fed checks and encodes the records of fed batches, as if they came from a file.
type Fed struct {
	options  *Arrays
	manifest *shard.Manifest
	encoders []*encoder
	planes   [][]byte
	values   []float64

	// Of the current batch:
	arrays  []*array // one for each encoder
	offsets map[string]int
}

// NewFed returns the encoder of batches that look like the records of a manifest.
func NewFed(o *Arrays, m *shard.Manifest) *Fed {
	f := &Fed{options: o, manifest: m, offsets: map[string]int{}}
	f.encoders, f.planes = o.newEncoders(m)

	longest := 0
	for _, e := range f.encoders {
		longest = max(longest, e.Count)
	}
	f.values = make([]float64, longest)
	return f
}

// Begin checks the layout of a batch.
func (f *Fed) Begin(records int, layout []batchfile.Array) (err error) {
	a := &archive{at: &datafile.File{}, arrays: map[string]*array{}}
	clear(f.offsets)
	offset := 0
	for _, l := range layout {
		entry := safetensors.Entry{Name: l.Name, DType: safetensors.DType(l.DType), Shape: append([]int{records}, l.Shape...), Size: int64(records) * int64(l.Bytes)}
		a.arrays[l.Name], f.offsets[l.Name] = tensorArray(a.at, entry), offset
		offset += l.Bytes
	}

	f.arrays, err = f.options.match(a, f.manifest, true)
	if placed, ok := errors.AsType[*core.Error](err); ok {
		return errors.New(placed.Msg) // there is no file to name
	}
	return err
}

// Encode returns the planes of a record of that batch. They are valid until the next call.
func (f *Fed) Encode(record []byte) ([][]byte, error) {
	for i, x := range f.arrays {
		e, raw := f.encoders[i], record[f.offsets[x.name]:][:x.stride()]
		if e.storesAsIs(x, raw) {
			copy(e.out, raw)
			continue
		}

		e.integers = !x.isFloat()
		x.decode(f.values[:x.count], raw)
		if err := e.encode(f.values[:x.count]); err != nil {
			return nil, fmt.Errorf("%v %w", x, err)
		}
	}
	return f.planes, nil
}

// storesAsIs reports whether encode would accept the elements, and give the same bytes.
func (e *encoder) storesAsIs(x *array, raw []byte) bool {
	if e.Type == shard.U8 {
		return e.Role == shard.RoleX && x.Kind == 'u' && x.Size == 1
	}
	if e.Type != shard.F32 || x.Kind != 'f' || x.Size != 4 {
		return false
	}

	const exponent = 0x7f800000 // all its bits are set in NaN and infinities
	for ; len(raw) >= 4; raw = raw[4:] {
		if binary.LittleEndian.Uint32(raw)&exponent == exponent {
			return false
		}
	}
	return true
}
