package tables

import (
	"encoding/binary"
	"math"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/parallel"
)

// Rows are read and checked in order, by one goroutine. What is costly about a number and cannot fail
// is left to all cores: fitting it, and encoding it by its quantile. Each column sees its numbers in
// the order of the rows, so results do not depend on the cores.

// fitPending starts to pass the numbers that the learners have collected to their fitters. The learners
// can collect more meanwhile. Call finish before the next call, and before using the fitters.
func fitPending(learners []*learner) (finish func()) {
	for _, l := range learners {
		l.fitting, l.pending = l.pending, l.fitting[:0]
	}
	return parallel.Start(len(learners), func(i int) {
		if l := learners[i]; len(l.fitting) > 0 {
			l.numbers.AddAll(l.fitting)
		}
	})
}

// maxQueuedBytes bounds the encoded records in a quantileQueue.
const maxQueuedBytes = 8 << 20

// quantileQueue collects records whose quantile columns are not encoded yet, completes them in
// batches, and emits them in order.
type quantileQueue struct {
	emit    func(*core.Record) error
	own     [][]byte // the planes of the RowEncoder
	columns []quantileColumn
	rows    int // of a full batch

	records []core.Record
	planes  [][]byte  // of the records, one after the other
	values  []float64 // (records+1, columns); NaN for none. The last are those of the current row
}

type quantileColumn struct {
	*csvColumn
	quantile encoder.Quantile
	offset   int // of its slot in its plane
}

// newQuantileQueue takes over the quantile columns of c. It returns nil if there are none, or if
// records have texts or images, which cost far more.
func newQuantileQueue(c *RowEncoder, emit func(*core.Record) error) *quantileQueue {
	q := &quantileQueue{emit: emit, own: c.Planes, planes: make([][]byte, len(c.Planes))}
	for i := range c.Inputs {
		switch col := &c.Inputs[i]; {
		case col.slot == nil || col.Type == core.ColImage || col.Token:
			return nil
		case col.Type == core.ColNumber && len(col.Quantiles) > 0:
			q.columns = append(q.columns, quantileColumn{col, encoder.NewQuantile(col.Quantiles), cap(c.Planes[col.plane]) - cap(col.slot)})
		}
	}
	if len(q.columns) == 0 {
		return nil
	}
	size := 0
	for _, plane := range c.Planes {
		size += len(plane)
	}
	for i, col := range q.columns {
		col.queued = i
	}
	q.rows = max(min(parallel.BatchRows(len(q.columns)), maxQueuedBytes/size), 1)
	q.beginRow()
	return q
}

func (q *quantileQueue) beginRow() {
	for range q.columns {
		q.values = append(q.values, math.NaN())
	}
}

// put takes the number of a column in the current row.
func (q *quantileQueue) put(col *csvColumn, v float64) {
	q.values[len(q.records)*len(q.columns)+col.queued] = v
	if col.Indicator {
		clear(col.slot)
	}
}

// add queues the record of the current row.
func (q *quantileQueue) add(r *core.Record) error {
	q.records = append(q.records, *r)
	for i, plane := range q.own {
		q.planes[i] = append(q.planes[i], plane...)
	}
	if len(q.records) == q.rows {
		return q.flush()
	}
	q.beginRow()
	return nil
}

// flush completes and emits the queued records.
func (q *quantileQueue) flush() error {
	const tile = encoder.QuantileBatch // records that one goroutine encodes, so that no two write to one cache line
	tiles := (len(q.records) + tile - 1) / tile
	parallel.For(tiles+len(q.columns), func(i int) {
		if i < len(q.columns) {
			q.summarize(i)
		} else {
			from := (i - len(q.columns)) * tile
			q.encode(from, min(from+tile, len(q.records)))
		}
	})
	records := q.records
	for n := range records {
		for i, plane := range q.own {
			copy(plane, q.planes[i][n*len(plane):])
		}
		if err := q.emit(&records[n]); err != nil {
			return err
		}
	}
	for i := range q.planes {
		q.planes[i] = q.planes[i][:0]
	}
	q.records, q.values = records[:0], q.values[:0]
	q.beginRow()
	return nil
}

// summarize adds the numbers of a column to its statistics.
func (q *quantileQueue) summarize(column int) {
	statistics := q.columns[column].Accumulator
	for n := range q.records {
		if v := q.values[n*len(q.columns)+column]; !math.IsNaN(v) {
			statistics.AddNumber(v, q.records[n].Number)
		}
	}
	q.columns[column].Accumulator = statistics
}

// encode encodes the numbers of some records.
func (q *quantileQueue) encode(from, to int) {
	var values [encoder.QuantileBatch]float64
	var features [encoder.QuantileBatch]float32
	for i := range q.columns {
		for n := range to - from {
			values[n] = q.values[(from+n)*len(q.columns)+i]
		}
		col := &q.columns[i]
		col.quantile.EncodeBatch(&features, &values)
		plane, size := q.planes[col.plane], len(q.own[col.plane])
		for n, v := range values[:to-from] {
			if !math.IsNaN(v) {
				binary.LittleEndian.PutUint32(plane[(from+n)*size+col.offset:], math.Float32bits(features[n]))
			}
		}
	}
}
