package allreduce

import (
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// pieceBytes is how much of a segment is read before it is added, so that it is still in the L2 cache.
const pieceBytes = 256 << 10

// inPlace lets the reader of a Conn receive segments straight into the vector of the operation
// under way. An all-gather segment is then copied once, by the kernel, and a reduce-scatter segment
// passes through one small buffer. Segments that arrive before their operation has begun are
// buffered, and so are those that do not belong to it; the operation checks all headers in order.
type inPlace struct {
	sent   atomic.Int64   // messages of the operation whose Send has returned
	engine *tensor.Engine // adds on the reader's goroutine

	// held has one element while the fields below are in use. It is not a mutex, because the reader
	// holds it while it waits for the network, and that would stop the clock of testing/synctest.
	held     chan struct{}
	vector   []byte // nil between operations
	schedule Schedule
	id       Header // Generation, Operation and Kind of the operation
	piece    []byte
}

func newInPlace() (*inPlace, error) {
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		return nil, err
	}
	return &inPlace{engine: engine, held: make(chan struct{}, 1)}, nil
}

func (p *inPlace) lock()   { p.held <- struct{}{} }
func (p *inPlace) unlock() { <-p.held }

// begin offers the vector of an operation to the reader.
func (p *inPlace) begin(vector []byte, s Schedule, id Header) {
	p.lock()
	defer p.unlock()
	p.vector, p.schedule, p.id = vector, s, id
	p.sent.Store(0)
}

// end returns when the reader no longer touches the vector. After a failed operation, the Conn
// must be broken first, which interrupts the reader.
func (p *inPlace) end() {
	p.lock()
	defer p.unlock()
	p.vector = nil
}

// payloadReader reads the next len(p) bytes of a message.
type payloadReader interface{ Read(p []byte) error }

// receive reads the payload that follows h into the vector. It reports false, and reads nothing, if
// the segment has to be buffered.
func (p *inPlace) receive(h Header, from payloadReader) (bool, error) {
	p.lock()
	defer p.unlock()
	part, hop, ok := p.locateLocked(h)
	switch {
	case !ok:
		return false, nil
	case !hop.Reduce:
		return true, from.Read(part)
	}
	for len(part) > 0 {
		n := min(len(part), pieceBytes)
		if len(p.piece) < n {
			p.piece = make([]byte, n)
		}
		if err := from.Read(p.piece[:n]); err != nil {
			return true, err
		}
		if h.Kind == Int32 {
			addBytes[int32](p.engine, part[:n], p.piece[:n])
		} else {
			addBytes[float32](p.engine, part[:n], p.piece[:n])
		}
		part = part[n:]
	}
	return true, nil
}

// locateLocked returns the part of the vector that a segment is for, if it may be written now.
func (p *inPlace) locateLocked(h Header) (part []byte, hop Hop, ok bool) {
	if p.vector == nil {
		return nil, Hop{}, false
	}
	s := p.schedule
	t, ok := s.index(h)
	if !ok {
		return nil, Hop{}, false
	}
	want, lo, hi, hop := s.message(t, false)
	want.Generation, want.Operation, want.Kind = p.id.Generation, p.id.Operation, p.id.Kind
	// An all-gather segment overwrites what this rank sent size-1 rounds earlier.
	inUse := !hop.Reduce && int64(t-(s.size-1)*s.segments) >= p.sent.Load()
	return p.vector[4*lo : 4*hi], hop, h == want && !inUse
}

// addBytes adds the numbers in b to those in dst, which is aligned for them.
func addBytes[T number](e *tensor.Engine, dst, b []byte) {
	numbers, _ := numbersIn[T](dst)
	addWhole(e, numbers, b)
}
