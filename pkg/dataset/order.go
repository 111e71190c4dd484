package dataset

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Preshuffle says when the training records are stored in a random order: see shard.Manifest.Preshuffled.
type Preshuffle int

// These are the values of Preshuffle.
const (
	PreshuffleNever Preshuffle = iota
	PreshuffleAlways
	// PreshuffleLarge applies to records that exceed one shuffle window.
	PreshuffleLarge
)

func (p Preshuffle) appliesTo(m *shard.Manifest) bool {
	return p == PreshuffleAlways || p == PreshuffleLarge && m.Records > shard.WindowFor(m.RecordBytes())
}

const (
	orderSamples = 2048 // records that isSorted looks at
	orderNumbers = 256  // of each column
)

// isSorted reports whether a table exceeds its shuffle window, and is sorted or grouped by its class or by one of its
// first numbers. It does not notice an order of texts or pixels.
func isSorted(ctx context.Context, t *core.Table, m *shard.Manifest) bool {
	if m.Preshuffled || m.Records <= m.Window {
		return false
	}

	for i, p := range m.Planes {
		tested := !p.Variable && (p.Type == shard.F32 || p.Count == 1)
		if tested && isSortedBy(ctx, t.Columns[i], p, m) {
			return true
		}
	}
	return false
}

// isSortedBy is a sign test: in random order, a near record and a random one are equally often the more similar.
func isSortedBy(ctx context.Context, column recordstore.Column, p shard.Plane, m *shard.Manifest) bool {
	lag := int64(1)
	if p.Type == shard.F32 { // neighbors in any series are similar
		lag = m.Window / 16
	}

	size, count := p.Type.Size(), min(p.Count, orderNumbers)
	column.Stride = int64(size) // to read only the first numbers
	buffers, records := make([]byte, 3*count*size), make([][]byte, 3)
	nearer, farther := make([]int, count), make([]int, count)
	for sample := range uint64(min(orderSamples, m.Records/4)) {
		progress.Advance(ctx)
		random := philox.New(0, philox.Records, 1, 0, 0).Block(sample)
		first := int64(random[0]) % (m.Records - lag)
		for i, record := range []int64{first, first + lag, int64(random[1]) % m.Records} {
			var err error
			if records[i], err = column.View(buffers[i*count*size:], record*int64(p.Count), int64(count)); err != nil {
				return false // writing the shards reports it
			}
		}

		for k := range count {
			own := records[0][k*size:]
			if near, far := distance(p.Type, own, records[1][k*size:]), distance(p.Type, own, records[2][k*size:]); near < far {
				nearer[k]++
			} else if far < near {
				farther[k]++
			}
		}
	}

	for k := range count {
		if nearer[k] >= 3*farther[k]+32 { // by chance in less than one of ten million columns
			return true
		}
	}
	return false
}

// distance compares the first numbers of a and b. Integers are categories.
func distance(t shard.Type, a, b []byte) float64 {
	switch {
	case t == shard.F32:
		return math.Abs(float64(math.Float32frombits(binary.LittleEndian.Uint32(a)) - math.Float32frombits(binary.LittleEndian.Uint32(b))))
	case slices.Equal(a[:t.Size()], b[:t.Size()]):
		return 0
	}
	return 1
}
