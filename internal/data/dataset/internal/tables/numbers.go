package tables

import (
	"encoding/binary"
	"math"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/parallel"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
)

// This file parallelizes the processing of numeric columns. A single goroutine reads and validates the rows in order.
// The two expensive steps that cannot fail, fitting and quantile encoding, run on all cores. Each column still receives
// its numbers in row order, so the results do not depend on the number of cores.

// fitPending passes the numbers that have been collected for each column to the column's fitter, in the background.
// More numbers can be collected in the meantime. Call the returned function before calling fitPending again, and before
// using the fitters.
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

// maxQueuedBytes limits the total size of the encoded records in one batch of a quantileQueue.
const maxQueuedBytes = 8 << 20

// quantileQueue encodes quantile-normalized columns in parallel. It collects records whose other columns are already
// encoded, and completes one batch in the background while it collects the next. Records are emitted in their original
// order.
type quantileQueue struct {
	emit    func(*core.Record) error
	own     [][]byte // the RowEncoder's output buffers
	columns []quantileColumn
	rows    int // number of records in a full batch

	next, encoding quantileBatch
	finish         func() // waits until the batch in the background is encoded
}

type quantileBatch struct {
	records []core.Record
	planes  [][]byte // for each output buffer, the bytes of all records concatenated
	// values holds the numbers to encode, with shape (records+1, columns) and NaN for a missing value. The extra row
	// belongs to the record that is being read.
	values []float64
}

type quantileColumn struct {
	*csvColumn
	quantile encoder.Quantile
	offset   int               // byte offset of the column's value within its output buffer
	numbers  stats.Accumulator // statistics of all batches so far; drain copies them to the column
}

// newQuantileQueue returns a queue that takes over the encoding of c's quantile-normalized columns. It returns nil if
// there are no such columns, or if the records contain texts or images, which cost far more to encode than quantiles
// do.
func newQuantileQueue(c *RowEncoder, emit func(*core.Record) error) *quantileQueue {
	q := &quantileQueue{emit: emit, own: c.Planes, finish: func() {}}
	q.next.planes, q.encoding.planes = make([][]byte, len(c.Planes)), make([][]byte, len(c.Planes))
	for i := range c.Inputs {
		switch col := &c.Inputs[i]; {
		case col.slot == nil || col.Type == core.ColImage || col.Token:
			return nil
		case col.Type == core.ColNumber && len(col.Quantiles) > 0 && !col.Tails && len(col.Extensions) == 0:
			q.columns = append(q.columns, quantileColumn{col, encoder.NewQuantile(col.Quantiles), cap(c.Planes[col.plane]) - cap(col.slot), stats.Accumulator{}})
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
		q.next.values = append(q.next.values, math.NaN())
	}
}

// put stores col's value in the current row, to be encoded later with its batch.
func (q *quantileQueue) put(col *csvColumn, v float64) {
	q.next.values[len(q.next.records)*len(q.columns)+col.queued] = v
	if col.Indicator {
		clear(col.slot)
	}
}

// add queues the record of the current row.
func (q *quantileQueue) add(r *core.Record) error {
	b := &q.next
	b.records = append(b.records, *r)
	for i, plane := range q.own {
		b.planes[i] = append(b.planes[i], plane...)
	}
	if len(b.records) == q.rows {
		return q.advance()
	}
	q.beginRow()
	return nil
}

// advance starts to encode the collected batch in the background, and then emits the records of the previous batch.
func (q *quantileQueue) advance() error {
	q.finish()
	q.next, q.encoding = q.encoding, q.next
	// Each task encodes this many consecutive records, so that two goroutines do not write to the same cache line.
	const tile = encoder.QuantileBatch
	b, done := q.encoding, &q.next
	q.finish = parallel.Start(len(q.columns)+(len(b.records)+tile-1)/tile, func(i int) {
		if i < len(q.columns) {
			q.summarize(&b, i)
		} else {
			from := (i - len(q.columns)) * tile
			q.encode(&b, from, min(from+tile, len(b.records)))
		}
	})
	for n := range done.records {
		for i, plane := range q.own {
			copy(plane, done.planes[i][n*len(plane):])
		}
		if err := q.emit(&done.records[n]); err != nil {
			return err
		}
	}
	for i := range done.planes {
		done.planes[i] = done.planes[i][:0]
	}
	done.records, done.values = done.records[:0], done.values[:0]
	q.beginRow()
	return nil
}

// drain encodes and emits all remaining records, and then copies the collected statistics to the columns.
func (q *quantileQueue) drain() error {
	for range 2 {
		if err := q.advance(); err != nil {
			return err
		}
	}
	q.finish()
	for i := range q.columns {
		q.columns[i].SetNumbers(&q.columns[i].numbers)
	}
	return nil
}

// summarize adds one column's values in batch b to the statistics of that column.
func (q *quantileQueue) summarize(b *quantileBatch, column int) {
	statistics, width := q.columns[column].numbers, len(q.columns)
	for n := range b.records {
		if v := b.values[n*width+column]; !math.IsNaN(v) {
			statistics.AddNumber(v, b.records[n].Number)
		}
	}
	q.columns[column].numbers = statistics
}

// encode quantile-encodes the values of the records in the range [from, to) of batch b.
func (q *quantileQueue) encode(b *quantileBatch, from, to int) {
	width := len(q.columns)
	var values [encoder.QuantileBatch]float64
	var features [encoder.QuantileBatch]float32
	for i := range q.columns {
		for n := range to - from {
			values[n] = b.values[(from+n)*width+i]
		}
		col := &q.columns[i]
		col.quantile.EncodeBatch(&features, &values)
		plane, size := b.planes[col.plane], len(b.planes[col.plane])/len(b.records)
		for n, v := range values[:to-from] {
			if !math.IsNaN(v) {
				binary.LittleEndian.PutUint32(plane[(from+n)*size+col.offset:], math.Float32bits(features[n]))
			}
		}
	}
}
