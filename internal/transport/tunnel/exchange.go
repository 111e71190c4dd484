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

// Request metadata of Tunnels.Open; Tunnels.Answer has only the ticket.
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
	Incarnation    string // of the caller
}

// RequestOf returns the request of an incoming call.
func RequestOf(ctx context.Context) Request {
	get := func(key string) string { return strings.Join(metadata.ValueFromIncomingContext(ctx, key), ",") }
	return Request{Ticket: get(keyTicket), Callee: get(keyCallee), Caller: get(keyCaller), Incarnation: get(keyIncarnation)}
}

// Metadata returns the metadata of an outgoing call.
func (r Request) Metadata() metadata.MD {
	return metadata.Pairs(keyTicket, r.Ticket, keyCallee, r.Callee, keyCaller, r.Caller, keyIncarnation, r.Incarnation)
}

// Exchange serves Tunnels.Answer: it hands each stream, as a connection, to whoever waits for its ticket. The zero
// Exchange is ready for use.
type Exchange struct {
	pb.UnimplementedTunnelsServer
	work goroutines

	mu      sync.Mutex // guards waiting
	waiting map[string]chan net.Conn
}

// Expect returns the channel on which the answer with this ticket will arrive. The caller must call
// done, which closes an answer that was not received.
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

// Answer implements the service.
func (x *Exchange) Answer(s pb.Tunnels_AnswerServer) error {
	far := x.connect(RequestOf(s.Context()).Ticket)
	if far == nil {
		return status.Error(codes.NotFound, "nobody waits for this ticket here")
	}
	return x.Serve(s, far)
}

// connect uses a ticket up. It returns the other end of the connection that it has delivered, or nil.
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

// Serve tells the client that its tunnel is connected, and copies between the stream and conn until either
// ends. It closes conn. The handler must then return.
func (x *Exchange) Serve(s pb.Tunnels_AnswerServer, conn net.Conn) error {
	defer conn.Close()
	if err := s.Send(&pb.TunnelData{}); err != nil {
		return err
	}
	defer context.AfterFunc(s.Context(), func() { conn.Close() })()
	x.work.start(func() {
		defer conn.Close()
		_ = receive(s, conn) // the connection ends, whatever the reason
	})
	send(s, conn, 0)
	return nil
}

// Wait returns when all goroutines have ended. Stop the gRPC server first.
func (x *Exchange) Wait() { x.work.wait() }
