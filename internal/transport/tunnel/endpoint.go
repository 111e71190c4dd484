package tunnel

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// stopLinger is how long open tunnels get to deliver their last bytes when an endpoint stops.
const stopLinger = time.Second

// Config describes the worker to which an Endpoint belongs.
type Config struct {
	ID, Incarnation string
	// Direct makes TCP connections to other workers.
	Direct secure.Dialer
	// ToWorkers and ToLeader are the dial options, including credentials, for calls to other workers and to the leader.
	ToWorkers, ToLeader []grpc.DialOption
	// Leader returns the address of the leader.
	Leader func() string
	// Unreachable reports whether the leader has found that this worker does not accept connections.
	Unreachable func() bool
	Log         *zap.Logger
}

// Endpoint is a worker's end of all its tunnels. It dials other workers and implements the Tunnels gRPC service. The
// worker's gRPC server must also accept connections from [Endpoint.Listener].
type Endpoint struct {
	Exchange
	conf     Config
	ctx      context.Context // ctx is the parent context of all tunnel streams that this endpoint opens.
	cancel   context.CancelFunc
	listener *listener

	routesMu sync.Mutex // guards routes
	routes   map[peerKey]route
}

// NewEndpoint returns a new endpoint. The caller must call Stop when it is done with it.
func NewEndpoint(conf Config) *Endpoint {
	e := &Endpoint{conf: conf, routes: map[peerKey]route{}, listener: &listener{conns: make(chan net.Conn), closed: make(chan struct{})}}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	return e
}

// Listener returns the listener that accepts the tunnels to this worker.
func (e *Endpoint) Listener() net.Listener { return e.listener }

// Stop shuts the endpoint down, and waits until all tunnels have ended. It first calls stopServers, which must close
// the accepted connections. The tunnels get a short grace period to deliver their last bytes.
func (e *Endpoint) Stop(stopServers func()) {
	defer e.cancel()
	defer time.AfterFunc(stopLinger, e.cancel).Stop()
	stopServers()
	e.Wait()
}

// CallBack handles the leader's request to open a tunnel back to a caller that cannot reach this worker. It does the
// work in the background.
func (e *Endpoint) CallBack(c *pb.Callback) {
	e.work.start(func() {
		ctx, cancel := context.WithTimeout(e.ctx, AnswerTimeout)
		defer cancel()
		conn, err := e.answer(ctx, c)
		if err != nil {
			e.conf.Log.Debug("could not call back", zap.String("caller", c.Caller.GetWorkerId()), zap.Error(err))
			return
		}
		select {
		case e.listener.conns <- conn:
		case <-ctx.Done():
			conn.Close()
		}
	})
}

// answer opens a tunnel back to a caller that could not dial this worker. The caller is either the leader or another
// worker. For a worker, answer connects to it directly if possible, and otherwise to the leader, which relays the
// traffic.
func (e *Endpoint) answer(ctx context.Context, c *pb.Callback) (net.Conn, error) {
	r := Request{Ticket: c.Ticket}
	if c.Caller == nil || c.Caller.Origin != "" {
		return e.atLeader(ctx, pb.TunnelsClient.Answer, r)
	}
	// The leader relays only for workers that it cannot reach. If this worker is reachable, falling back to the leader
	// cannot help. In that case, a timeout must not make later attempts skip the direct connection to the caller.
	if !e.conf.Unreachable() {
		defer func() { e.setRoute(c.Caller, route{identified: e.routeTo(c.Caller).identified}) }()
	}
	return e.connect(ctx, c.Caller, func() (net.Conn, error) {
		client, err := NewClient(c.Caller.Address, e.conf.Direct, withWindow(e.conf.ToWorkers))
		if err != nil {
			return nil, err
		}
		return e.open(ctx, client, pb.TunnelsClient.Answer, r)
	}, func() (net.Conn, error) { return e.atLeader(ctx, pb.TunnelsClient.Answer, r) })
}

func withWindow(options []grpc.DialOption) []grpc.DialOption {
	return append([]grpc.DialOption{grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window)}, options...)
}

// atLeader opens a tunnel stream to the leader on a new gRPC connection.
func (e *Endpoint) atLeader(ctx context.Context, m method, r Request) (net.Conn, error) {
	client, err := grpc.NewClient(e.conf.Leader(), withWindow(e.conf.ToLeader)...)
	if err != nil {
		return nil, err
	}
	return e.open(ctx, client, m, r)
}

// open starts a tunnel stream, and returns it as a net.Conn once the server has accepted it. ctx applies only to the
// setup. The stream takes ownership of the gRPC client, and closes it at the end.
func (e *Endpoint) open(ctx context.Context, client *grpc.ClientConn, m method, r Request) (net.Conn, error) {
	life, end := context.WithCancelCause(metadata.NewOutgoingContext(e.ctx, r.Metadata()))
	detach := context.AfterFunc(ctx, func() { end(context.Cause(ctx)) })
	s, err := m(pb.NewTunnelsClient(client), life)
	if err == nil {
		_, err = s.Recv()
	}
	if !detach() || err != nil {
		end(nil)
		client.Close()
		return nil, cmp.Or(context.Cause(ctx), errors.New(status.Convert(err).Message()))
	}
	near, far := net.Pipe()
	context.AfterFunc(life, func() { far.Close() })
	e.work.start(func() {
		defer client.Close()
		end(receive(s, far))
	})
	e.work.start(func() {
		send(s, far, keepaliveEvery)
		_ = s.CloseSend() // Ignore the error: the receiving goroutine sees any failure of the stream.
		select {
		case <-life.Done():
		case <-time.After(linger):
			end(net.ErrClosed)
		}
	})
	return &clientConn{near, life}, nil
}

// listener is a net.Listener for tunnels.
type listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *listener) Addr() net.Addr { return &net.UnixAddr{Net: "tunnel", Name: "tunnel"} }
