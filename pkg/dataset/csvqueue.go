package dataset

import (
	"bytes"
	"runtime"
)

// maxQueued bounds the rows whose images are decoded at the same time.
const maxQueued = 16

// imageQueue decodes the images of several rows in parallel, and emits their records in order.
type imageQueue struct {
	encoder *rowEncoder
	emit    func(*Record) error
	tasks   []imageTask // of the current row
	rows    []*queuedRow
}

type queuedRow struct {
	record Record // has copies of the planes, without the pixels
	tasks  []imageTask
	done   chan struct{}
}

// add queues the record of the current row. A row without images waits only for those before it.
func (q *imageQueue) add(r *Record) error {
	tasks := q.tasks
	if q.tasks = nil; r.Err != nil {
		tasks = nil
	}
	if len(tasks) == 0 && len(q.rows) == 0 {
		return q.emit(r)
	}
	row := &queuedRow{record: *r, tasks: tasks, done: make(chan struct{})}
	row.record.planes = nil
	for _, plane := range r.planes {
		row.record.planes = append(row.record.planes, bytes.Clone(plane))
	}
	go func() {
		defer close(row.done)
		for i := range tasks {
			tasks[i].pixels = make([]byte, len(tasks[i].pixels))
			if err := q.encoder.decodeImage(tasks[i]); err != nil {
				row.record.Err, row.record.Warnings = (*Error)(err), nil
				return
			}
		}
	}()
	q.rows = append(q.rows, row)
	return q.drain(min(runtime.GOMAXPROCS(0), maxQueued))
}

// drain emits the oldest records until keep are left. They pass through the encoder's planes.
func (q *imageQueue) drain(keep int) error {
	for len(q.rows) > keep {
		row, planes := q.rows[0], q.encoder.planes
		<-row.done
		q.rows = q.rows[1:]
		for i, plane := range row.record.planes {
			planes[i] = append(planes[i][:0], plane...)
		}
		for _, t := range row.tasks {
			copy(t.col.slot, t.pixels)
		}
		row.record.planes = planes
		if err := q.emit(&row.record); err != nil {
			return err
		}
	}
	return nil
}

// wait waits for the goroutines of records that will not be emitted.
func (q *imageQueue) wait() {
	for _, row := range q.rows {
		<-row.done
	}
}
