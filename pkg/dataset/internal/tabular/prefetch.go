package tabular

import (
	"errors"
	"runtime"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

const (
	// prefetchAfter is the number of records after which a file is worth more goroutines.
	prefetchAfter = 2048
	// A batch ends after this many fields or bytes.
	batchFields = 1 << 13
	batchBytes  = 1 << 20
	maxBatches  = 16
)

// prefetcher reads a file ahead of its consumer: one goroutine decompresses it and cuts it into
// batches of rows, and one for each batch parses its numbers. Rows arrive in the order of the file,
// and all that depends on earlier rows is left to the consumer, so results do not depend on the
// number of cores. Memory is bounded by a fixed set of batches.
type prefetcher struct {
	free, full chan *batch
	stop       chan struct{}
	running    sync.WaitGroup
	current    *batch
	next       int // row of current
}

type batch struct {
	fields  []string
	numbers []textfile.Plain // of the fields, or empty
	rows    []batchRow
	final   error // follows the rows, and every later read
	parsed  sync.WaitGroup
}

type batchRow struct {
	from, to, line int
	err            error
}

func newPrefetcher(reader rowReader, parse bool) *prefetcher {
	n := min(2*runtime.GOMAXPROCS(0), maxBatches)
	p := &prefetcher{free: make(chan *batch, n), full: make(chan *batch, n), stop: make(chan struct{})}
	for range n {
		p.free <- &batch{}
	}
	p.running.Go(func() {
		for ended := false; !ended; {
			select {
			case <-p.stop:
				return
			case b := <-p.free:
				if b.fill(reader); parse {
					b.parsed.Add(1)
					p.running.Go(b.parse)
				}
				ended = b.final != nil
				p.full <- b
			}
		}
	})
	return p
}

func (b *batch) fill(reader rowReader) {
	b.fields, b.rows = b.fields[:0], b.rows[:0]
	for size := 0; len(b.fields)+len(b.rows) < batchFields && size < batchBytes; {
		fields, err := reader.Next()
		if err != nil && (!errors.As(err, new(*textfile.RowError)) || errors.Is(err, textfile.ErrLongRow)) {
			b.final = err
			return
		}
		b.rows = append(b.rows, batchRow{len(b.fields), len(b.fields) + len(fields), reader.Line(), err})
		b.fields = append(b.fields, fields...)
		for _, f := range fields {
			size += len(f)
		}
	}
}

func (b *batch) parse() {
	defer b.parsed.Done()
	numbers := b.numbers[:0]
	for _, f := range b.fields {
		numbers = append(numbers, textfile.ParsePlain(f))
	}
	b.numbers = numbers
}

// read returns the next row. It is valid until the next call.
func (p *prefetcher) read() readRow {
	for p.current == nil || p.next == len(p.current.rows) {
		if b := p.current; b != nil && b.final != nil {
			return readRow{err: b.final}
		} else if b != nil {
			p.free <- b
		}
		p.current, p.next = <-p.full, 0
		p.current.parsed.Wait()
	}
	b, row := p.current, &p.current.rows[p.next]
	p.next++
	out := readRow{fields: b.fields[row.from:row.to:row.to], line: row.line, err: row.err}
	if len(b.numbers) > 0 {
		out.numbers = b.numbers[row.from:row.to]
	}
	return out
}

// close waits for the goroutines.
func (p *prefetcher) close() {
	close(p.stop)
	p.running.Wait()
}
