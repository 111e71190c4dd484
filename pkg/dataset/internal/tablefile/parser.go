package tablefile

import (
	"runtime"
	"sync"
)

const (
	// parseAheadAfter is the number of records after which a file that is read once is worth more goroutines.
	parseAheadAfter = 2048
	// A block ends after this many fields or bytes.
	blockFields = 1 << 14
	blockBytes  = 1 << 20
	maxBatches  = 16
)

// parser turns a file into blocks ahead of its consumer: one goroutine decompresses it and cuts it into
// batches of rows, and one for each batch parses its numbers. Blocks arrive in the order of the file,
// and all that depends on earlier rows is left to the consumer, so results do not depend on the
// number of cores. Memory is bounded by a fixed set of batches.
type parser struct {
	free, full chan *batch
	stop       chan struct{}
	running    sync.WaitGroup
	current    *batch
}

type batch struct {
	fields []string
	rows   []textRow
	block  []byte
	final  error // follows the rows, and every later read
	parsed sync.WaitGroup
}

func newParser(reader rowReader) *parser {
	n := min(2*runtime.GOMAXPROCS(0), maxBatches)
	p := &parser{free: make(chan *batch, n), full: make(chan *batch, n), stop: make(chan struct{})}
	for range n {
		p.free <- &batch{}
	}
	p.running.Go(func() {
		for ended := false; !ended; {
			select {
			case <-p.stop:
				return
			case b := <-p.free:
				b.fill(reader)
				b.parsed.Add(1)
				p.running.Go(b.parse)
				ended = b.final != nil
				p.full <- b
			}
		}
	})
	return p
}

func (b *batch) fill(reader rowReader) {
	b.fields, b.rows = b.fields[:0], b.rows[:0]
	for size := 0; len(b.fields)+len(b.rows) < blockFields && size < blockBytes; {
		fields, err := reader.Next()
		if endsFile(err) {
			b.final = err
			return
		}
		b.fields = append(b.fields, fields...)
		b.rows = append(b.rows, textRow{len(b.fields), reader.Line(), err})
		for _, f := range fields {
			size += len(f)
		}
	}
}

func (b *batch) parse() {
	defer b.parsed.Done()
	b.block = appendBlock(b.block[:0], b.rows, b.fields)
}

// next returns the next block, and its rows for their errors. Both are valid until the next call.
func (p *parser) next() ([]byte, []textRow, error) {
	if b := p.current; b != nil && b.final != nil {
		return nil, nil, b.final
	} else if b != nil {
		p.free <- b
	}
	p.current = <-p.full
	p.current.parsed.Wait()
	return p.current.block, p.current.rows, nil
}

// close waits for the goroutines.
func (p *parser) close() {
	close(p.stop)
	p.running.Wait()
}
