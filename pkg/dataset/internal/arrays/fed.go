package arrays

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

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
	planes   [][]byte // that the encoders write
	result   [][]byte // of Encode
	values   []float64

	// Of the current batch:
	arrays  []*array // one for each encoder
	offsets map[string]int
}

// NewFed returns the encoder of batches that look like the records of a manifest.
func NewFed(o *Arrays, m *shard.Manifest) *Fed {
	f := &Fed{options: o, manifest: m, offsets: map[string]int{}}
	f.encoders, f.planes = o.newEncoders(m)
	f.result = make([][]byte, len(f.planes))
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

// Encode returns the planes of a record of that batch. They may be parts of it, and are valid until the next call.
func (f *Fed) Encode(record []byte) ([][]byte, error) {
	clear(f.result)
	for i, x := range f.arrays {
		e, raw := f.encoders[i], record[f.offsets[x.name]:][:x.stride()]
		if e.storesAsIs(x, raw) {
			f.result[e.index] = raw
			continue
		}

		e.integers = !x.isFloat()
		f.values = slices.Grow(f.values[:0], x.count)[:x.count]
		x.decode(f.values, raw)
		if err := e.encode(f.values); err != nil {
			return nil, fmt.Errorf("%v %w", x, err)
		}
	}

	for i, plane := range f.planes {
		if f.result[i] == nil {
			f.result[i] = plane
		}
	}
	return f.result, nil
}

// storesAsIs reports whether encode would accept the elements, and give the same bytes.
func (e *encoder) storesAsIs(x *array, raw []byte) bool {
	if e.Type == shard.U8 {
		return e.Role == shard.RoleX && x.Kind == 'u' && x.Size == 1
	}
	if e.Type != shard.F32 || x.Kind != 'f' || x.Size != 4 {
		return false
	}

	return allFinite(raw)
}

// allFinite reports whether some float32 values have no NaN and no infinity. In those, all bits of the exponent are set,
// so adding 1 to it carries into the sign.
func allFinite(raw []byte) bool {
	const exponents, ones, signs = 0x7f800000_7f800000, 0x00800000_00800000, 0x80000000_80000000

	var carries uint64
	for ; len(raw) >= 16; raw = raw[16:] {
		carries |= binary.LittleEndian.Uint64(raw)&exponents + ones
		carries |= binary.LittleEndian.Uint64(raw[8:])&exponents + ones
	}
	for ; len(raw) >= 4; raw = raw[4:] {
		carries |= uint64(binary.LittleEndian.Uint32(raw))&exponents + ones
	}
	return carries&signs == 0
}
