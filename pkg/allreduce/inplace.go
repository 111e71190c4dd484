package allreduce

import (
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// pieceBytes is how many bytes of a segment are read at a time before they are added to the vector. It is small enough
// that the bytes are still in the L2 cache when they are added.
const pieceBytes = 256 << 10

// inPlace avoids copies by letting a Conn's reader goroutine write received segments directly into the vector that is
// being summed. An all-gather segment is then copied only once, by the kernel, and a reduce-scatter segment passes
// through one small buffer.
//
// A segment is buffered instead if it arrives before its operation has begun, or if it does not belong to the current
// operation. Either way, the operation still checks every header in order.
type inPlace struct {
	sent   atomic.Int64   // sent counts the messages that the current operation has finished sending.
	engine *tensor.Engine // engine performs the additions on the reader goroutine.

	// held is a lock that guards the fields below. It is a channel and not a sync.Mutex because the reader holds it
	// while waiting for the network, and a goroutine that blocks on a mutex stops the fake clock of testing/synctest.
	held     chan struct{}
	vector   []byte // vector is the memory of the vector that is being summed. It is nil between operations.
	schedule Schedule
	id       ringlink.Header // id holds the Generation, Operation and Kind that the current operation expects.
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

// begin lets the reader goroutine write into vector until end is called.
func (p *inPlace) begin(vector []byte, s Schedule, id ringlink.Header) {
	p.lock()
	defer p.unlock()
	p.vector, p.schedule, p.id = vector, s, id
	p.sent.Store(0)
}

// end waits until the reader goroutine has stopped writing to the vector, and revokes its access. If the operation has
// failed, the caller must first break the Conn, to interrupt a reader that is blocked in the middle of a segment.
func (p *inPlace) end() {
	p.lock()
	defer p.unlock()
	p.vector = nil
}

// payloadReader reads a message incrementally. Each Read fills p with the next len(p) bytes.
type payloadReader interface{ Read(p []byte) error }

// receive reads the payload of the segment with header h, and adds or copies it directly into the vector. If that is
// not possible yet, receive reads nothing and returns false, and the caller must buffer the segment.
func (p *inPlace) receive(h ringlink.Header, from payloadReader) (bool, error) {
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
		if h.Kind == ringlink.Int32 {
			addBytes[int32](p.engine, part[:n], p.piece[:n])
		} else {
			addBytes[float32](p.engine, part[:n], p.piece[:n])
		}
		part = part[n:]
	}
	return true, nil
}

// locateLocked returns the part of the vector that the segment with header h belongs to. The result ok is false if the
// segment is not part of the current operation, or if that part of the vector must not be overwritten yet.
func (p *inPlace) locateLocked(h ringlink.Header) (part []byte, hop ringHop, ok bool) {
	if p.vector == nil {
		return nil, ringHop{}, false
	}
	s := p.schedule
	t, ok := s.index(h)
	if !ok {
		return nil, ringHop{}, false
	}
	want, lo, hi, hop := s.message(t, false)
	want.Generation, want.Operation, want.Kind = p.id.Generation, p.id.Operation, p.id.Kind
	// An all-gather segment overwrites the data that this rank sent size-1 rounds earlier, so that earlier Send must
	// have returned first.
	inUse := !hop.Reduce && int64(t-(s.size-1)*s.segments) >= p.sent.Load()
	return p.vector[4*lo : 4*hi], hop, h == want && !inUse
}

// addBytes interprets dst and b as numbers of type T and adds b to dst. The memory of dst must be aligned for T.
func addBytes[T number](e *tensor.Engine, dst, b []byte) {
	numbers, _ := numbersIn[T](dst)
	add(e, numbers, b)
}
