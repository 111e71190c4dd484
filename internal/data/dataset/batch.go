package dataset

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/arrays"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// decode is a function that converts the stored bytes of one column of one record, and writes the values to the given
// row of a batch.
type decode func(b *nn.Batch, row int, raw []byte)

// newDecode returns the decoder for the stored column p, or nil if the column's role and type are not supported.
func newDecode(m *shard.Manifest, p shard.Plane) decode {
	n := p.Count
	s, ok := slotOf(m, p)
	// The decoder depends on whether the column has a variable length, and on whether the batch stores it as integers
	// or as floats.
	switch {
	case ok && isCompact(m, p):
		return decodeCodes(m, p, s)
	case !ok || (s.i32 != nil) == (p.Type == shard.F32) && p.Type != shard.U8:
		return nil
	case p.Variable && p.Name != "" && (p.Role == shard.RoleClass || p.Role == shard.RoleMask && p.Type == shard.U8):
		return decodeAlong(m, p, s)
	case p.Variable && (p.Role != shard.RoleTokens || p.Name == ""):
		return nil
	case p.Variable:
		ints, size, width := integers(p.Type), p.Type.Size(), positionSize(m, p)
		return func(b *nn.Batch, row int, raw []byte) {
			c := &b.Inputs[s.index]
			begin, length := c.Offsets[row]*width, len(raw)/size
			c.I32, c.Offsets[row+1] = slices.Grow(c.I32[:begin], length)[:begin+length], (begin+length)/width
			ints(c.I32[begin:], raw)
		}
	case s.i32 != nil:
		ints := integers(p.Type)
		return func(b *nn.Batch, row int, raw []byte) { ints((*s.i32(b))[row*n:(row+1)*n], raw) }
	case p.Type == shard.F32:
		return func(b *nn.Batch, row int, raw []byte) { floats((*s.f32(b))[row*n:(row+1)*n], raw) }
	case m.Format == arrays.Name:
		return func(b *nn.Batch, row int, raw []byte) { widen((*s.f32(b))[row*n:(row+1)*n], raw) }
	}
	// The remaining case is an image, whose bytes are scaled per channel.
	channels := core.ChannelsOf(m, p)
	if p.Role != shard.RoleX || len(channels) == 0 || n%len(channels) != 0 {
		return nil
	}
	pixels := encoder.NewPixels(channels)
	return func(b *nn.Batch, row int, raw []byte) { pixels.Decode((*s.f32(b))[row*n:(row+1)*n], raw) }
}

// isCompact reports whether p stores categorical inputs compactly, as one encoder.Code per category column instead of
// one-hot vectors.
func isCompact(m *shard.Manifest, p shard.Plane) bool {
	return m.Format == tables.Name && p.Role == shard.RoleX && p.Type == shard.U16 && !p.Variable
}

// decodeCodes returns a decoder that expands a column of category codes (see isCompact) to one-hot vectors.
func decodeCodes(m *shard.Manifest, p shard.Plane, s slot) decode {
	var widths []int
	for _, c := range m.ColumnsOf(p.Name) {
		widths = append(widths, c.Width())
	}
	if len(widths) != p.Count {
		return nil
	}

	n := decodedCount(m, p)
	return func(b *nn.Batch, row int, raw []byte) {
		features := (*s.f32(b))[row*n : (row+1)*n]
		clear(features)
		for i, width := range widths {
			if code := int(binary.LittleEndian.Uint16(raw[2*i:])); 0 < code && code <= width {
				features[code-1] = 1
			}
			features = features[width:]
		}
	}
}

// decodedCount returns how many values each record of a fixed-size column has in a batch, after decoding.
func decodedCount(m *shard.Manifest, p shard.Plane) int {
	if isCompact(m, p) {
		return tables.RowWidth(m.ColumnsOf(p.Name), 0)
	}
	return p.Count
}

// decodeAlong returns the decoder for a target that has a class or a mask value at each position of a variable-length
// input, such as a tag for each token. The decoder uses the offsets at which the input's records begin in the batch, so
// the input must be decoded first.
func decodeAlong(m *shard.Manifest, p shard.Plane, s slot) decode {
	input := slices.IndexFunc(m.Input.Features, func(f shard.Feature) bool { return f.Variable && f.Name == m.Input.Targets[s.index].Along })
	if input < 0 {
		return nil
	}
	ints, size := integers(p.Type), p.Type.Size()
	return func(b *nn.Batch, row int, raw []byte) {
		c, begin, length := &b.Targets[s.index], b.Inputs[input].Offsets[row], len(raw)/size
		if p.Role == shard.RoleClass {
			c.I32 = slices.Grow(c.I32[:begin], length)[:begin+length]
			ints(c.I32[begin:], raw)
			return
		}
		c.Mask = c.Mask[:begin]
		for _, v := range raw {
			c.Mask = append(c.Mask, float32(v))
		}
	}
}

// slot identifies the slice of a batch into which a stored column is decoded. Either f32 or i32 is set.
type slot struct {
	f32   func(*nn.Batch) *[]float32
	i32   func(*nn.Batch) *[]int32
	index int // the index in Batch.Inputs or Batch.Targets
}

// slotOf returns the slice of a batch into which column p is decoded. ok is false if a batch has no place for the
// column.
func slotOf(m *shard.Manifest, p shard.Plane) (s slot, ok bool) {
	i := 0 // An input or target without a name is the only one, so it has index 0.
	switch input := p.Role == shard.RoleX || p.Role == shard.RoleTokens; {
	case p.Name != "" && input:
		i = slices.IndexFunc(m.Input.Features, func(f shard.Feature) bool { return f.Name == p.Name })
	case p.Name != "":
		i = slices.IndexFunc(m.Input.Targets, func(t shard.Target) bool { return t.Name == p.Name })
	}
	s.index = i
	switch p.Role {
	case shard.RoleX:
		s.f32 = func(b *nn.Batch) *[]float32 { return &b.Inputs[i].F32 }
	case shard.RoleTokens:
		s.i32 = func(b *nn.Batch) *[]int32 { return &b.Inputs[i].I32 }
	case shard.RoleClass:
		s.i32 = func(b *nn.Batch) *[]int32 { return &b.Targets[i].I32 }
	case shard.RoleY:
		s.f32 = func(b *nn.Batch) *[]float32 { return &b.Targets[i].F32 }
	case shard.RoleMask:
		s.f32 = func(b *nn.Batch) *[]float32 { return &b.Targets[i].Mask }
	case shard.RoleScaling:
		return slot{f32: func(b *nn.Batch) *[]float32 { return &b.Scaling }}, p.Count == 2*m.Input.Target.Scaled
	case shard.RoleWeight:
		return slot{f32: func(b *nn.Batch) *[]float32 { return &b.Weights }}, p.Count == 1
	default:
		return s, false
	}
	return s, i >= 0
}

func floats(dst []float32, raw []byte) {
	// The loop condition lets the compiler remove the bounds checks.
	for ; len(dst) >= 4 && len(raw) >= 16; dst, raw = dst[4:], raw[16:] {
		dst[0] = math.Float32frombits(binary.LittleEndian.Uint32(raw))
		dst[1] = math.Float32frombits(binary.LittleEndian.Uint32(raw[4:]))
		dst[2] = math.Float32frombits(binary.LittleEndian.Uint32(raw[8:]))
		dst[3] = math.Float32frombits(binary.LittleEndian.Uint32(raw[12:]))
	}
	for i := range dst {
		dst[i] = math.Float32frombits(binary.LittleEndian.Uint32(raw[4*i:]))
	}
}

// widen converts bytes to floats without scaling them.
func widen(dst []float32, raw []byte) {
	for i := range dst {
		dst[i] = float32(raw[i])
	}
}

// integers returns a function that converts stored integers of type t to int32.
func integers(t shard.Type) func(dst []int32, raw []byte) {
	switch t {
	case shard.U8:
		return func(dst []int32, raw []byte) {
			for i := range dst {
				dst[i] = int32(raw[i])
			}
		}
	case shard.U16:
		return func(dst []int32, raw []byte) {
			for i := range dst {
				dst[i] = int32(binary.LittleEndian.Uint16(raw[2*i:]))
			}
		}
	}
	return func(dst []int32, raw []byte) {
		for i := range dst {
			dst[i] = int32(binary.LittleEndian.Uint32(raw[4*i:]))
		}
	}
}

// batcher decodes the stored columns of a manifest into batches. Rows must be decoded in order.
type batcher struct {
	m       *shard.Manifest
	slots   []slot
	decodes []decode
	counts  []int // the number of values per record that each column has in a batch
}

// newBatcher returns a batcher for the records that the manifest m describes. checkPlanes must already have confirmed
// that all of its columns can be decoded.
func newBatcher(m *shard.Manifest) *batcher {
	d := &batcher{m: m}
	for _, p := range m.Planes {
		s, _ := slotOf(m, p)
		d.slots, d.decodes = append(d.slots, s), append(d.decodes, newDecode(m, p))
		d.counts = append(d.counts, decodedCount(m, p))
	}
	return d
}

// newBatch allocates a batch with capacity for the given numbers of records and lanes.
func (d *batcher) newBatch(rows, lanes int) *nn.Batch {
	b := &nn.Batch{Lanes: make([]int, 0, lanes), Rows: make([]int, 0, lanes+1), Records: make([]int64, 0, rows)}
	in := InputOf(d.m)
	b.Inputs, b.Targets = make([]nn.Column, len(in.AllFeatures())), make([]nn.Column, len(in.AllTargets()))
	for i, p := range d.m.Planes {
		switch s := d.slots[i]; {
		case p.Variable && p.Role == shard.RoleClass:
			*s.i32(b) = make([]int32, 0, rows*p.Longest)
		case p.Variable && p.Role == shard.RoleMask:
			*s.f32(b) = make([]float32, 0, rows*p.Longest)
		case p.Variable:
			b.Inputs[s.index] = nn.Column{I32: make([]int32, 0, rows*p.Longest), Offsets: make([]int, rows+1)}
		case s.i32 != nil:
			*s.i32(b) = make([]int32, rows*p.Count)
		default:
			*s.f32(b) = make([]float32, rows*d.counts[i])
		}
	}
	return b
}

// resize prepares a batch from newBatch to receive the given number of records.
func (d *batcher) resize(b *nn.Batch, rows int) {
	for i, p := range d.m.Planes {
		switch s := d.slots[i]; {
		case p.Variable && p.Role != shard.RoleTokens: // The decoder of a variable-length target sets the length itself.
		case p.Variable:
			c := &b.Inputs[s.index]
			c.I32, c.Offsets = c.I32[:0], c.Offsets[:rows+1]
		case s.i32 != nil:
			*s.i32(b) = (*s.i32(b))[:rows*p.Count]
		default:
			*s.f32(b) = (*s.f32(b))[:rows*d.counts[i]]
		}
	}
}
