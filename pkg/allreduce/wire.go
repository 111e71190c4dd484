package allreduce

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/rawgrpc"
	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
	"github.com/lockstep-ml/lockstep/pkg/allreduce/internal/shm"
	lockstepv1 "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// doorbellSize is the length in bytes of a doorbell, the message that wakes the right neighbour when new data is in
// shared memory. A doorbell is recognized by its length alone, and its content is ignored.
const doorbellSize = 4

// wireDialer opens streams to the right neighbour with package rawgrpc, which needs less CPU time than grpc-go.
type wireDialer struct {
	address  string
	creds    credentials.TransportCredentials
	dialer   Dialer
	patience time.Duration // patience is the longest network outage that the stream survives.
	// noMemory disables shared memory. It is set by HubOptions.NoSharedMemory, and for rings so large that their
	// messages could overflow the shared queue.
	noMemory bool
	up       atomic.Bool
}

// reached reports whether a network connection to the neighbour is established.
func (d *wireDialer) reached() bool { return d.up.Load() }

// open opens a stream and returns once the neighbour has accepted it. The context limits only this wait, and not
// the lifetime of the stream. An error with the gRPC code Unavailable means that a retry may succeed.
func (d *wireDialer) open(ctx context.Context, md metadata.MD) (_ *wireRight, err error) {
	raw, err := d.dialer.DialContext(ctx, "tcp", d.address)
	if err != nil {
		return nil, unavailable(err)
	}
	// Close the socket if ctx ends, to interrupt the handshake or the wait for the neighbour's response.
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	defer func() {
		if !stop() && err == nil {
			err = context.Cause(ctx)
		}
		if err != nil {
			d.up.Store(false)
			_ = raw.Close()
		}
	}()
	conn, err := rawgrpc.Handshake(ctx, d.creds, d.address, raw)
	if err != nil {
		return nil, unavailable(err)
	}
	d.up.Store(true)
	// Offer shared memory to a neighbour on the same machine. If no region can be created, use the network alone.
	if d.noMemory || !sameMachine(raw) {
		return d.callRight(conn, md, nil)
	}
	m, offer, withdraw, err := shm.Offer()
	if err != nil {
		return d.callRight(conn, md, nil)
	}
	defer withdraw()
	md.Set(keyMemory, offer)
	return d.callRight(conn, md, m)
}

// sameMachine reports whether both ends of conn have the same IP address. A process in a separate container has its own
// address, so it is treated as being on another machine.
func sameMachine(conn net.Conn) bool {
	here, ok := conn.LocalAddr().(*net.TCPAddr)
	there, both := conn.RemoteAddr().(*net.TCPAddr)
	return ok && both && here.IP.Equal(there.IP)
}

// callRight calls Peer.Ring on conn and waits until the neighbour accepts the stream. The argument m is the shared
// memory region that md offers to the neighbour, or nil. The region is released if the neighbour does not accept it.
func (d *wireDialer) callRight(conn net.Conn, md metadata.MD, m *shm.Region) (*wireRight, error) {
	r := &wireRight{memory: m}
	answer, err := r.call(conn, md, d.patience)
	if err == nil && len(answer.Get(keyAccepted)) == 0 {
		err = errNotTaken
	}
	if m != nil && (err != nil || len(answer.Get(keyMemory)) == 0) {
		r.release()
		r.memory = nil
	}
	if err != nil && r.Call != nil {
		r.hangUp()
	}
	return r, err
}

// unavailable converts a network error into the gRPC status Unavailable, so that the caller retries. It returns gRPC
// status errors and protocol errors unchanged.
func unavailable(err error) error {
	if _, ok := status.FromError(err); ok || errors.Is(err, rawgrpc.ErrProtocol) {
		return err
	}
	return status.Error(codes.Unavailable, err.Error())
}

// wireRight is the outgoing stream to the right neighbour. One goroutine may call send while another is blocked in
// wait.
type wireRight struct {
	*rawgrpc.Call
	head   [ringlink.HeaderSize]byte
	memory *shm.Region // memory is the region shared with the neighbour, or nil.
}

// call starts the Peer.Ring RPC on conn and waits for the response metadata.
func (r *wireRight) call(conn net.Conn, md metadata.MD, patience time.Duration) (answer metadata.MD, err error) {
	r.Call, err = rawgrpc.Start(conn, lockstepv1.Peer_Ring_FullMethodName, md)
	if err != nil {
		return nil, unavailable(err)
	}
	r.SetPatience(patience)
	if answer, err = r.Accepted(); err != nil {
		return nil, unavailable(err)
	}
	return answer, nil
}

// send writes one segment and returns once payload may be overwritten. It blocks for as long as the neighbour
// accepts no data, and only hangUp interrupts it.
func (r *wireRight) send(h ringlink.Header, payload []byte) error {
	h.Put(r.head[:])
	if r.memory == nil {
		return r.Send(r.head[:], payload)
	}
	slot, wake, err := r.memory.Send(&r.head, payload)
	if err == nil && wake {
		err = r.Send(r.head[:doorbellSize], nil)
	}
	if err == nil && slot == shm.NoSlot {
		err = r.Send(r.head[:], payload)
	}
	return err
}

// closeSend notifies the neighbour that this rank is leaving the ring cleanly.
func (r *wireRight) closeSend() error { return r.CloseSend() }

// wait blocks until the neighbour ends the stream, and returns the final status. Both nil and the gRPC code Aborted
// mean that the neighbour left cleanly.
func (r *wireRight) wait() error { return r.Wait() }

// hangUp aborts the stream immediately. It may be called more than once.
func (r *wireRight) hangUp() { r.Close() }

// release frees the stream's memory. It must be called only after the last send has returned.
func (r *wireRight) release() {
	if r.memory != nil {
		r.memory.Close()
	}
}

// wireLeft is the stream that the left neighbour has opened.
type wireLeft struct {
	request *rawgrpc.Request
	memory  *shm.Region // memory is the region shared with the neighbour, or nil.
	head    [ringlink.HeaderSize]byte
	spare   chan *inSegment
}

func newWireLeft(r *rawgrpc.Request) *wireLeft {
	return &wireLeft{request: r, spare: make(chan *inSegment, 2*DefaultWindow)}
}

// accept notifies the neighbour that its stream has been accepted.
func (l *wireLeft) accept() error {
	md, _ := metadata.FromIncomingContext(l.request.Context())
	answer := metadata.Pairs(keyAccepted, "1")
	if offer := md.Get(keyMemory); len(offer) == 1 {
		// Failing to map the region is normal if the neighbour is on another machine. The stream then carries all data.
		if m, err := shm.Accept(offer[0]); err == nil {
			l.memory = m
			answer.Set(keyMemory, "1")
		}
	}
	return l.request.Accept(answer)
}

// recv returns the next message from the network stream, or io.EOF if the neighbour has left cleanly. The message
// is either a segment or a wakeup message (a doorbell), which has Kind 0 and signals new data in shared memory. If
// possible, recv writes the payload directly into the vector that is being summed, which its argument gives access
// to.
func (l *wireLeft) recv(into *inPlace) (*ringlink.Segment, error) {
	n, err := l.request.Next()
	if err != nil {
		return nil, err
	}
	// A doorbell is a wakeup message without data. Return it as a segment with an empty header, so that the receiver
	// checks shared memory again.
	if l.memory != nil && n == doorbellSize {
		s := l.segment()
		s.Header = ringlink.Header{}
		return &s.Segment, l.request.Read(l.head[:n])
	}
	head := l.head[:min(n, ringlink.HeaderSize)]
	if err := l.request.Read(head); err != nil {
		return nil, err
	}
	h, err := ringlink.ParseHeader(head, n)
	if err != nil {
		return nil, err
	}
	if h.Bytes > MaxSegmentBytes {
		return nil, fmt.Errorf("%w: it has %d bytes, but at most %d are allowed", ringlink.ErrFrame, h.Bytes, MaxSegmentBytes)
	}
	s := l.segment()
	s.Header, s.Payload = h, nil
	// Try to read the payload directly into the vector, and otherwise buffer it.
	s.InPlace, err = into.receive(h, l.request)
	if s.InPlace {
		return &s.Segment, err
	}
	return &s.Segment, l.request.Read(s.own(int(h.Bytes)))
}

// near reports whether the neighbour sends its segments through shared memory.
func (l *wireLeft) near() bool { return l.memory != nil }

// take returns the next segment from shared memory, polling for at most the duration spin. It returns nil if none
// arrives. The caller must then wait for recv, which delivers either the segment itself or a wakeup message (a
// doorbell), after which take should be called again.
func (l *wireLeft) take(spin time.Duration) (*ringlink.Segment, error) {
	if l.memory == nil {
		return nil, nil
	}
	for began := time.Now(); ; {
		head, slot, ok, err := l.memory.Receive()
		switch {
		case err != nil:
			return nil, fmt.Errorf("%w: %w", ringlink.ErrFrame, err)
		case ok && slot == shm.NoSlot:
			return nil, nil
		case ok:
			return l.inSlot(head, slot)
		case time.Since(began) >= spin && l.memory.Sleep():
			return nil, nil
		}
		shm.Yield()
	}
}

// inSlot returns a segment whose payload points into the given slot of the shared memory.
func (l *wireLeft) inSlot(head shm.Header, slot uint32) (*ringlink.Segment, error) {
	h, err := ringlink.ParseHeader(head[:], ringlink.HeaderSize+int(binary.LittleEndian.Uint32(head[ringlink.HeaderSize-4:])))
	if err != nil {
		l.memory.Release(slot)
		return nil, err
	}
	s := l.segment()
	s.Header = h
	s.view(l.memory, slot)
	return &s.Segment, nil
}

// segment returns an unused inSegment, recycling an earlier one if possible. The segment's Free function makes it
// available for reuse.
func (l *wireLeft) segment() *inSegment {
	select {
	case s := <-l.spare:
		return s
	default:
	}
	s := &inSegment{}
	s.Free = func() {
		s.InPlace = false
		if s.from != nil {
			s.from.Release(s.slot)
			s.from = nil
		}
		select {
		case l.spare <- s:
		default:
		}
	}
	return s
}

// release frees the stream's memory as soon as all received segments have been freed. It must be called only after
// the last receive has returned.
func (l *wireLeft) release() {
	if l.memory != nil {
		l.memory.Close()
	}
}

// inSegment is a reusable received segment. Its payload is either in its own buffer or in a slot of shared memory.
type inSegment struct {
	ringlink.Segment
	memory []byte      // memory is the segment's own buffer.
	from   *shm.Region // from is the shared memory region that holds the payload, or nil.
	slot   uint32      // slot is the index of the shared memory slot that holds the payload.
}

// own points the payload at n bytes of the segment's own buffer, and returns them for the caller to fill.
func (s *inSegment) own(n int) []byte {
	if cap(s.memory) < n {
		s.memory = make([]byte, n)
	}
	s.Payload = s.memory[:n]
	return s.Payload
}

// view points the payload at the given slot of the shared memory region m, without copying. Freeing the segment
// releases the slot.
func (s *inSegment) view(m *shm.Region, slot uint32) {
	s.Payload = m.Slot(slot)[:s.Header.Bytes]
	s.from, s.slot = m, slot
}
