package tunnel

import (
	"context"
	"net"
	"strings"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// These are the gRPC metadata keys of a Tunnels.Open request. A Tunnels.Answer request sets only the ticket, which is
// the random string that identifies the tunnel.
const (
	keyTicket      = "lockstep-ticket"
	keyCallee      = "lockstep-callee-bin"
	keyCaller      = "lockstep-caller-bin"
	keyIncarnation = "lockstep-incarnation"
)

// Request holds the metadata of a call of Tunnels.Open.
type Request struct {
	Ticket         string
	Callee, Caller string // worker ids
	Incarnation    string // Incarnation identifies the caller's current process, as opposed to earlier runs of the same worker.
}

// RequestOf extracts the tunnel request from the gRPC metadata of an incoming call.
func RequestOf(ctx context.Context) Request {
	get := func(key string) string { return strings.Join(metadata.ValueFromIncomingContext(ctx, key), ",") }
	return Request{Ticket: get(keyTicket), Callee: get(keyCallee), Caller: get(keyCaller), Incarnation: get(keyIncarnation)}
}

// Metadata encodes the request as gRPC metadata for an outgoing call.
func (r Request) Metadata() metadata.MD {
	return metadata.Pairs(keyTicket, r.Ticket, keyCallee, r.Callee, keyCaller, r.Caller, keyIncarnation, r.Incarnation)
}

// Exchange matches incoming tunnel streams with the goroutines that wait for them. Each tunnel is identified by a
// random string, its ticket. Exchange serves Tunnels.Answer, and delivers each stream as a net.Conn to the goroutine
// that expects the stream's ticket. The zero value is ready to use.
type Exchange struct {
	pb.UnimplementedTunnelsServer
	work goroutines

	mu      sync.Mutex // guards waiting
	waiting map[string]chan net.Conn
}

// Expect registers a ticket, the random string that identifies a tunnel, and returns a channel that delivers the tunnel
// once it is opened. The caller must call the returned done function, which unregisters the ticket and closes a tunnel
// that arrived but was not taken from the channel.
func (x *Exchange) Expect(ticket string) (answer <-chan net.Conn, done func()) {
	c := make(chan net.Conn, 1)
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.waiting == nil {
		x.waiting = map[string]chan net.Conn{}
	}
	x.waiting[ticket] = c
	return c, func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.waiting, ticket)
		select {
		case conn := <-c:
			conn.Close()
		default:
		}
	}
}

// Answer implements the Tunnels.Answer RPC. It hands the incoming stream to the goroutine that is waiting for this
// tunnel (see [Exchange.Expect]).
func (x *Exchange) Answer(s pb.Tunnels_AnswerServer) error {
	far := x.connect(RequestOf(s.Context()).Ticket)
	if far == nil {
		return status.Error(codes.NotFound, "a connection that the leader relays between two machines arrived too late: this node no "+
			"longer expects it, probably because the request timed out")
	}
	return x.Serve(s, far)
}

// connect creates a pipe for the tunnel that a ticket identifies. It delivers one end to the goroutine that is waiting
// for that tunnel, and returns the other end. It returns nil if no goroutine is waiting.
func (x *Exchange) connect(ticket string) net.Conn {
	x.mu.Lock()
	defer x.mu.Unlock()
	c := x.waiting[ticket]
	if c == nil {
		return nil
	}
	delete(x.waiting, ticket)
	near, far := net.Pipe()
	c <- near
	return far
}

// Serve confirms to the client that its tunnel is connected, and then copies data between the stream and conn until
// either one ends. It closes conn. The RPC handler must return as soon as Serve does.
func (x *Exchange) Serve(s pb.Tunnels_AnswerServer, conn net.Conn) error {
	defer conn.Close()
	if err := s.Send(&pb.TunnelData{}); err != nil {
		return err
	}
	defer context.AfterFunc(s.Context(), func() { conn.Close() })()
	x.work.start(func() {
		defer conn.Close()
		_ = receive(s, conn) // Ignore the error: the connection is closed whatever the reason.
	})
	send(s, conn, 0)
	return nil
}

// Wait returns when all goroutines have ended. Stop the gRPC server first.
func (x *Exchange) Wait() { x.work.wait() }
