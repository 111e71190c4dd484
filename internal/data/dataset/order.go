package dataset

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Preshuffle specifies whether the training records are shuffled once before they are stored in shards. See
// shard.Manifest.Preshuffled.
type Preshuffle int

// These are the values of Preshuffle.
const (
	PreshuffleNever Preshuffle = iota
	PreshuffleAlways
	// PreshuffleLarge preshuffles only if the records do not fit in one shuffle window, which is the number of records
	// that are shuffled together during training.
	PreshuffleLarge
)

func (p Preshuffle) appliesTo(m *shard.Manifest) bool {
	return p == PreshuffleAlways || p == PreshuffleLarge && m.Records > shard.WindowFor(m.RecordBytes())
}

const (
	orderSamples = 2048 // the number of records that isSorted samples
	orderNumbers = 256  // isSorted looks only at this many leading values of each stored column.
)

// isSorted reports whether a table is too large to be shuffled in one window, and is also sorted or grouped by its
// class or by one of its leading numeric features. It does not detect an order in texts or pixels.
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

// isSortedBy reports whether the records are ordered by one of the values in the stored column. It uses a sign test,
// which compares each sampled record with a nearby record and with a random one. In unsorted data, the nearby record is
// the more similar one only half of the time.
func isSortedBy(ctx context.Context, column recordstore.Column, p shard.Plane, m *shard.Manifest) bool {
	lag := int64(1)
	if p.Type == shard.F32 { // Adjacent records of any time series are similar, so compare records that are further apart.
		lag = m.Window / 16
	}

	size, count := p.Type.Size(), min(p.Count, orderNumbers)
	column.Stride = int64(size) // Address single values instead of whole records, so that only the leading values are read.
	buffers, records := make([]byte, 3*count*size), make([][]byte, 3)
	nearer, farther := make([]int, count), make([]int, count)
	for sample := range uint64(min(orderSamples, m.Records/4)) {
		progress.Advance(ctx)
		random := philox.New(0, philox.Records, 1, 0, 0).Block(sample)
		first := int64(random[0]) % (m.Records - lag)
		for i, record := range []int64{first, first + lag, int64(random[1]) % m.Records} {
			var err error
			if records[i], err = column.View(buffers[i*count*size:], record*int64(p.Count), int64(count)); err != nil {
				return false // Ignore the error here. It is reported when the shards are written.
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
		// The nearby record was more similar to the sampled one far more often than the random record was. In unsorted
		// data, this happens by chance for fewer than one in ten million columns.
		if nearer[k] >= 3*farther[k]+32 {
			return true
		}
	}
	return false
}

// distance returns the distance between the first values of a and b. Integers are treated as categories, so their
// distance is 0 or 1.
func distance(t shard.Type, a, b []byte) float64 {
	switch {
	case t == shard.F32:
		return math.Abs(float64(math.Float32frombits(binary.LittleEndian.Uint32(a)) - math.Float32frombits(binary.LittleEndian.Uint32(b))))
	case slices.Equal(a[:t.Size()], b[:t.Size()]):
		return 0
	}
	return 1
}
