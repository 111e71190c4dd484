package arrays

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Fed validates and encodes the records of batches that a client sends to a running job. They are treated exactly like
// records from a file.
type Fed struct {
	options  *Arrays
	manifest *shard.Manifest
	encoders []*encoder
	planes   [][]byte // the buffers that the encoders write to
	result   [][]byte // the slice that Encode returns
	values   []float64

	// The following fields describe the current batch.
	arrays  []*array // arrays holds the batch's array for each input or target, in the order of the encoders.
	offsets map[string]int
}

// NewFed returns an encoder for batches whose records have the same layout as the records of m.
func NewFed(o *Arrays, m *shard.Manifest) *Fed {
	f := &Fed{options: o, manifest: m, offsets: map[string]int{}}
	f.encoders, f.planes = o.newEncoders(m)
	f.result = make([][]byte, len(f.planes))
	return f
}

// Begin starts a new batch, and returns an error if its arrays do not match the manifest.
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
		// Return only the message, because the error's location would refer to a file and there is none.
		return errors.New(placed.Msg)
	}
	return err
}

// Encode returns the stored columns for one record of the batch that Begin started. The result may alias record, and is
// valid until the next call.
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

// storesAsIs reports whether the raw bytes of one record of the array x are valid and already in the form that shards
// store, so that encoding can be skipped.
func (e *encoder) storesAsIs(x *array, raw []byte) bool {
	if e.Type == shard.U8 {
		return e.Role == shard.RoleX && x.Kind == 'u' && x.Size == 1
	}
	if e.Type != shard.F32 || x.Kind != 'f' || x.Size != 4 {
		return false
	}

	return allFinite(raw)
}

// allFinite reports whether raw, a sequence of float32 values, contains no NaN and no infinity. Those values have all
// exponent bits set, so adding 1 to their exponent carries into the sign bit.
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
