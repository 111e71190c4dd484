package tablefile

import (
	"runtime"
	"sync"
)

const (
	// parseAheadAfter is the number of records after which a file that is read without a parse cache switches to
	// parsing in background goroutines. For smaller files the goroutines are not worth their cost.
	parseAheadAfter = 2048
	// A block of parsed rows is closed once it reaches this many fields or bytes.
	blockFields = 1 << 14
	blockBytes  = 1 << 20
	maxBatches  = 16
)

// parser converts a file into blocks in the background, ahead of the consumer. One goroutine decompresses the file and
// splits it into batches of rows, and a separate goroutine parses the numbers of each batch. A fixed pool of batches
// bounds the memory use.
//
// Blocks arrive in file order, and everything that depends on earlier rows is left to the consumer. The results
// therefore do not depend on the number of cores.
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
	final  error // the error, such as io.EOF, that ended the file after these rows; every later read returns it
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

// next returns the next encoded block, and its rows, which carry any parse errors. Both results are valid until the
// next call.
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

// close stops the parser and waits for its goroutines to exit.
func (p *parser) close() {
	close(p.stop)
	p.running.Wait()
}
