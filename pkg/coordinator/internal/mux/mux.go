// Package mux lets gRPC, Raft and HTTP/1.1 share a coordinator's port.
//
// After the TLS handshake, if there is one, the first bytes of a connection identify its protocol. gRPC starts with the
// HTTP/2 preface, Raft starts with [RaftMagic], and everything else is treated as HTTP/1.1. Only certificates with the
// role secure.Machine may use Raft. A client without a certificate can use HTTP/1.1, or a separate gRPC listener for
// joining the cluster.
//
// Only a few TLS handshakes run at once, so that a flood of connections cannot starve Raft of CPU time. Workers and
// users wait in separate queues, and Raft connections never wait.
package mux

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/throttle"
)

// RaftMagic is the first byte of a Raft connection.
const RaftMagic = 'R'

// handshakeTimeout bounds the TLS handshake and the wait for the first bytes.
const handshakeTimeout = 5 * time.Second

// warnInterval is the minimum time between two log lines about refused callers.
const warnInterval = time.Minute

// acceptBackoff is the pause after a failure to accept a connection.
const acceptBackoff = 100 * time.Millisecond

// An Admitter completes the handshake of an incoming Raft connection, after RaftMagic has been read. It returns the
// name that the peer has sent, if any. A non-nil error refuses the connection.
type Admitter func(net.Conn) (peer string, err error)

// Mux dispatches the connections of one listener by protocol.
type Mux struct {
	listener         net.Listener
	log              *zap.Logger
	tls              *tls.Config // nil means no TLS
	admit            Admitter
	revoked          *secure.RevocationList
	grpc, raft, http *queue
	joiners          *queue
	workers, others  *throttle.Throttle // These throttles limit concurrent TLS handshakes.

	mu      sync.Mutex // guards what follows
	closed  bool
	warned  time.Time             // warned is when a refused connection was last logged.
	pending map[net.Conn]struct{} // connections whose first bytes have not arrived
	wg      sync.WaitGroup        // wg tracks the goroutines that dispatch new connections.
}

// New returns a Mux that dispatches the connections of the given listener. Without TLS, pass nil for both the TLS
// configuration and the revocation list.
func New(l net.Listener, conf *tls.Config, revoked *secure.RevocationList, admit Admitter, log *zap.Logger) *Mux {
	return &Mux{
		listener: l, tls: forBrowsers(secure.ForUsers(conf)), revoked: revoked, admit: admit, log: log,
		grpc: newQueue(l.Addr()), raft: newQueue(l.Addr()), http: newQueue(l.Addr()), joiners: newQueue(l.Addr()),
		workers: throttle.New(maxHandshakes), others: throttle.New(maxHandshakes), pending: map[net.Conn]struct{}{},
	}
}

// GRPC returns the listener for gRPC connections.
func (m *Mux) GRPC() net.Listener { return m.grpc }

// Joiners returns the listener for gRPC clients that have no certificate yet, and want to join the cluster; see
// secure.ForJoiners.
func (m *Mux) Joiners() net.Listener { return m.joiners }

// Raft returns the listener for Raft connections that the Admitter has accepted.
func (m *Mux) Raft() net.Listener { return m.raft }

// HTTP returns the listener for HTTP/1.1 connections.
func (m *Mux) HTTP() net.Listener { return m.http }

// forBrowsers returns a TLS configuration that makes browsers use HTTP/1.1, so that their connections can be
// distinguished from gRPC. Both kinds of client offer HTTP/2, but only browsers also offer HTTP/1.1.
//
// Browsers need no client certificate. Without one they can reach only the web UI, which then asks for a token.
func forBrowsers(conf *tls.Config) *tls.Config {
	if conf == nil {
		return nil
	}
	both := conf.Clone()
	both.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		conf, err := conf.GetConfigForClient(hello)
		if err == nil && slices.Contains(hello.SupportedProtos, "http/1.1") {
			conf.NextProtos, conf.ClientAuth = []string{"http/1.1"}, tls.VerifyClientCertIfGiven
		}
		return conf, err
	}
	return both
}

// Serve accepts connections until Close is called. It starts a goroutine for each connection, which detects the
// protocol and hands the connection to the matching listener. Serve returns only after these goroutines have ended.
func (m *Mux) Serve() error {
	defer m.wg.Wait()
	for {
		conn, err := m.listener.Accept()
		switch {
		case err == nil && m.track(conn):
			m.wg.Go(func() { m.dispatch(conn) })
		case err == nil:
			conn.Close()
		case m.isClosed():
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("cannot accept connections at %s: %w", m.listener.Addr(), err)
		// The error may be temporary, such as too many open files. Keep serving the open connections, and try again.
		default:
			m.log.Warn("could not accept a connection", zap.Error(err))
			time.Sleep(acceptBackoff)
		}
	}
}

func (m *Mux) track(c net.Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.pending[c] = struct{}{}
	}
	return !m.closed
}

func (m *Mux) isClosed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closed
}

// dispatch detects the protocol of a new connection, and hands the connection to the matching listener.
func (m *Mux) dispatch(raw net.Conn) {
	conn, first, err := m.peek(raw)
	m.mu.Lock()
	delete(m.pending, raw)
	m.mu.Unlock()
	switch {
	case err != nil:
		raw.Close()
	case isJoiner(conn):
		m.joiners.put(&peeked{Conn: conn, first: first})
	case first[0] == RaftMagic:
		m.raft.put(conn)
	case string(first) == grpcMagic:
		m.grpc.put(&ackingConn{Conn: &peeked{Conn: conn, first: first}})
	default:
		m.http.put(&peeked{Conn: conn, first: first})
	}
}

// peek performs the TLS handshake, if TLS is enabled, and reads the bytes that identify the connection's protocol. It
// reads one byte if that byte is RaftMagic, and two otherwise. It returns an error if the client may not use that
// protocol.
func (m *Mux) peek(conn net.Conn) (net.Conn, []byte, error) {
	deadline := time.Now().Add(handshakeTimeout)
	if err := conn.SetDeadline(deadline); err != nil {
		return nil, nil, err
	}
	if m.tls != nil {
		secured, err := m.handshake(conn)
		if err != nil {
			return nil, nil, err
		}
		conn = secured
	}
	first := make([]byte, 2)
	if _, err := io.ReadFull(conn, first[:1]); err != nil {
		return nil, nil, err
	}
	var err error
	if first[0] != RaftMagic {
		_, err = io.ReadFull(conn, first[1:])
	}
	// Raft and the main gRPC server require a certificate. Raft also requires a machine's role, and the Admitter's
	// approval.
	if err == nil && !Certified(conn) && (first[0] == RaftMagic || string(first) == grpcMagic && !isJoiner(conn)) {
		err = errNoCertificate
	}
	if err == nil && first[0] == RaftMagic && secure.RoleOf(conn) != secure.Machine {
		err = errUser
	}
	if err == nil && first[0] == RaftMagic {
		var peer string
		peer, err = m.admit(conn)
		if err != nil && peer != "" {
			m.warn("refused a connection from another coordinator", zap.Stringer("from", conn.RemoteAddr()), zap.String("coordinator", peer), zap.Error(err))
		}
	}
	if err != nil {
		return nil, nil, err
	}
	return conn, first, conn.SetDeadline(time.Time{})
}

// handshake performs the server side of the TLS handshake. It also arranges for the connection to be closed if the
// client's certificate is revoked later.
func (m *Mux) handshake(raw net.Conn) (*tls.Conn, error) {
	conf, done := m.throttled()
	conn := tls.Server(raw, conf)
	err := conn.Handshake()
	done()
	switch plain, _ := errors.AsType[tls.RecordHeaderError](err); {
	case err == nil:
		m.revoked.Watch(conn)
		return conn, nil
	case errors.Is(err, secure.ErrRevoked):
		m.warn("refused a connection with a revoked certificate", zap.Stringer("from", conn.RemoteAddr()), zap.Error(err))
	case plain.Conn != nil && string(plain.RecordHeader[:]) == "GET /":
		fmt.Fprintf(plain.Conn, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", len(needsTLS), needsTLS)
	default:
		return nil, err
	}
	// Drain the connection before it is closed. Closing it with unread data would send a TCP reset, and the client
	// might never read the refusal.
	_, _ = io.Copy(io.Discard, conn.NetConn()) // This returns when the client disconnects, or after handshakeTimeout.
	return nil, err
}

// needsTLS is the response to a browser that connects with http:// to a cluster that uses TLS.
const needsTLS = `This lockstep cluster uses TLS. To open its web UI, run this where you have joined it as a user:

  lockstep ui -c joined

If the coordinator has --page-token, use https:// and that token instead.
`

// grpcMagic is the start of the HTTP/2 preface "PRI * HTTP/2.0", with which every gRPC connection begins.
const grpcMagic = "PR"

var (
	errNoCertificate = errors.New("the client has no certificate, so it may only use the web UI")
	errUser          = errors.New("the client tried to connect as a coordinator, but its certificate is not a coordinator's")
)

// Certified reports whether the peer has presented a valid certificate of the cluster. It also returns true for a
// connection without TLS, which needs no certificate.
func Certified(conn net.Conn) bool {
	secured, ok := Unwrap(conn).(*tls.Conn)
	return !ok || len(secured.ConnectionState().VerifiedChains) > 0
}

// isJoiner reports whether the peer is a client that wants to join the cluster: it has no certificate, and is not a
// browser.
func isJoiner(conn net.Conn) bool {
	return !Certified(conn) && conn.(*tls.Conn).ConnectionState().NegotiatedProtocol != "http/1.1"
}

// warn logs that a connection was refused. It logs at most once per warnInterval.
func (m *Mux) warn(message string, fields ...zap.Field) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.warned) >= warnInterval {
		m.warned = time.Now()
		m.log.Warn(message, fields...)
	}
}

// Close ends Serve and closes all listeners.
func (m *Mux) Close() {
	m.mu.Lock()
	m.closed = true
	for c := range m.pending {
		c.Close()
	}
	m.mu.Unlock()
	m.listener.Close()
	m.grpc.Close()
	m.raft.Close()
	m.http.Close()
	m.joiners.Close()
}

// Unwrap returns the underlying TLS or TCP connection of a connection that one of a Mux's listeners has accepted.
func Unwrap(conn net.Conn) net.Conn {
	if a, ok := conn.(*ackingConn); ok {
		conn = a.Conn
	}
	if p, ok := conn.(*peeked); ok {
		return p.Conn
	}
	return conn
}

// peeked is a connection whose first bytes were already consumed to detect its protocol. Read returns these bytes
// first.
type peeked struct {
	net.Conn
	first []byte
}

func (p *peeked) Read(b []byte) (int, error) {
	if len(p.first) > 0 {
		n := copy(b, p.first)
		p.first = p.first[n:]
		return n, nil
	}
	return p.Conn.Read(b)
}

// queue is a net.Listener whose Accept returns the connections that are passed to put.
type queue struct {
	address net.Addr
	conns   chan net.Conn
	once    sync.Once
	done    chan struct{}
}

func newQueue(a net.Addr) *queue {
	return &queue{address: a, conns: make(chan net.Conn), done: make(chan struct{})}
}

func (q *queue) put(c net.Conn) {
	select {
	case q.conns <- c:
	case <-q.done:
		c.Close()
	}
}

func (q *queue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.done:
		return nil, net.ErrClosed
	}
}

func (q *queue) Close() error {
	q.once.Do(func() { close(q.done) })
	return nil
}

func (q *queue) Addr() net.Addr { return q.address }
