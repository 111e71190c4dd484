package tables

import (
	"bytes"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
)

// rowQueue decodes the images and tokenizes the texts of many rows in parallel, and emits their
// records in order.
type rowQueue struct {
	*offload.Queue
	encoder *RowEncoder
	emit    func(*core.Record) error
	doing   string
	emitted int64

	// These fields collect the current row's images and texts, and the functions that store their results.
	items []offload.Item
	puts  []putResult
}

// putResult writes a decoded image or a tokenized text into the RowEncoder's output buffers. It may append to the
// warnings of the row.
type putResult func(r offload.Result, warnings *[]core.Warning) error

func (c *RowEncoder) newQueue(threads int, emit func(*core.Record) error) *rowQueue {
	return &rowQueue{Queue: offload.NewQueue(c.ctx, threads, c.tokenizers()...), encoder: c, emit: emit, doing: "encoding the rows of " + c.Rows.Source.Name}
}

func (c *RowEncoder) tokenizers() (all offload.Encoder) {
	for _, t := range c.pretrained {
		all = append(all, t.Loaded)
	}
	return all
}

// schedule arranges for an image or text of the current row to be encoded, and for the callback to receive the result.
// If the encoder has a queue, the work is deferred until the row is queued. Otherwise it is done immediately.
func (c *RowEncoder) schedule(item offload.Item, put putResult) error {
	if q := c.queue; q != nil {
		q.items, q.puts = append(q.items, item), append(q.puts, put)
		return nil
	}
	r, err := c.tokenizers().Encode(c.ctx, item)
	if err != nil {
		return err
	}
	return put(r, &c.RowWarnings)
}

// add queues the record of the current row. A row without images or texts waits only for the rows ahead of it, and is
// emitted immediately if the queue is idle.
func (q *rowQueue) add(r *core.Record) error {
	items, puts := q.items, q.puts
	q.items, q.puts = nil, nil
	if r.Err != nil {
		items, puts = nil, nil
	}
	if len(items) == 0 && q.Idle() {
		return q.emit(r)
	}
	row := *r
	core.DataOf(&row).Planes = make([][]byte, len(core.DataOf(r).Planes))
	for i, plane := range core.DataOf(r).Planes {
		core.DataOf(&row).Planes[i] = bytes.Clone(plane)
	}
	return q.Add(func(results []offload.Result) error { return q.complete(&row, puts, results) }, items...)
}

// complete fills a queued record with its decoded images and tokenized texts, and emits the record. The callbacks that
// store those results write to the RowEncoder's output buffers, so complete first copies the record back into those
// buffers.
func (q *rowQueue) complete(row *core.Record, puts []putResult, results []offload.Result) (err error) {
	planes := q.encoder.Planes
	for i, plane := range core.DataOf(row).Planes {
		planes[i] = append(planes[i][:0], plane...)
	}
	core.DataOf(row).Planes = planes
	for i := 0; i < len(puts) && row.Err == nil; i++ {
		if row.Err, err = core.OfRow(puts[i](results[i], &row.Warnings)); err != nil {
			return err
		}
	}
	q.emitted++
	progress.Report(q.encoder.ctx, q.doing, q.emitted, 0)
	return q.emit(row)
}
