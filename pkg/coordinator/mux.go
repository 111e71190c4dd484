package coordinator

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
)

// helloTimeout bounds the TLS handshake and the wait for the first bytes.
const helloTimeout = 5 * time.Second

// warnAgain is the minimum time between two log lines about refused callers.
const warnAgain = time.Minute

// acceptAgain is the pause after a failure to accept a connection.
const acceptAgain = 100 * time.Millisecond

// mux shares one listener between gRPC, Raft and browsers.
type mux struct {
	listener         net.Listener
	log              *zap.Logger
	tls              *tls.Config  // nil means no TLS
	peers            func() peers // the nodes that may open Raft connections
	revoked          *secure.RevocationList
	grpc, raft, http *inbox

	mu      sync.Mutex // guards what follows
	closed  bool
	warned  time.Time             // when a refusal was logged last
	greeted map[net.Conn]struct{} // connections whose first bytes have not arrived
	wg      sync.WaitGroup        // their goroutines
}

func newMux(l net.Listener, conf *tls.Config, revoked *secure.RevocationList, p func() peers, log *zap.Logger) *mux {
	return &mux{
		listener: l, tls: forBrowsers(secure.ForUsers(conf)), revoked: revoked, peers: p, log: log,
		grpc: newInbox(l.Addr()), raft: newInbox(l.Addr()), http: newInbox(l.Addr()),
		greeted: map[net.Conn]struct{}{},
	}
}

// forBrowsers makes browsers speak HTTP/1.1, so that they can be told from gRPC. Both offer
// HTTP/2, but only browsers offer HTTP/1.1 too. They need no certificate; who has none gets no
// further than to the web page, which then wants a token.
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

// serve accepts connections until close. Each connection has a goroutine until its first
// bytes have arrived; serve returns after these goroutines have ended.
func (m *mux) serve() error {
	defer m.wg.Wait()
	for {
		conn, err := m.listener.Accept()
		switch {
		case err == nil && m.track(conn):
			m.wg.Go(func() { m.greet(conn) })
		case err == nil:
			conn.Close()
		case m.isClosed():
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept at %s: %w", m.listener.Addr(), err)
		default: // for example, too many open files: keep serving the open connections
			m.log.Warn("could not accept a connection", zap.Error(err))
			time.Sleep(acceptAgain)
		}
	}
}

func (m *mux) track(c net.Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.greeted[c] = struct{}{}
	}
	return !m.closed
}

func (m *mux) isClosed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closed
}

// greet finds out what the connection carries, and passes it on.
func (m *mux) greet(raw net.Conn) {
	conn, first, err := m.peek(raw)
	m.mu.Lock()
	delete(m.greeted, raw)
	m.mu.Unlock()
	switch {
	case err != nil:
		raw.Close()
	case first[0] == raftMagic:
		m.raft.put(conn)
	case string(first) == grpcMagic:
		m.grpc.put(&peeked{Conn: conn, first: first})
	default:
		m.http.put(&peeked{Conn: conn, first: first})
	}
}

// peek returns the connection, secured if there is TLS, and its first bytes: one if that is
// raftMagic, otherwise two.
func (m *mux) peek(conn net.Conn) (net.Conn, []byte, error) {
	deadline := time.Now().Add(helloTimeout)
	if err := conn.SetDeadline(deadline); err != nil {
		return nil, nil, err
	}
	if m.tls != nil {
		secured := tls.Server(conn, m.tls)
		if err := m.handshake(secured); err != nil {
			return nil, nil, err
		}
		conn = secured
	}
	first := make([]byte, 2)
	if _, err := io.ReadFull(conn, first[:1]); err != nil {
		return nil, nil, err
	}
	var err error
	if first[0] != raftMagic {
		_, err = io.ReadFull(conn, first[1:])
	}
	if err == nil && !certified(conn) && (first[0] == raftMagic || string(first) == grpcMagic) {
		err = errNoCertificate
	}
	if err == nil && first[0] == raftMagic && roleOf(conn) != secure.Machine {
		err = errUser
	}
	if err == nil && first[0] == raftMagic {
		err = m.admit(conn)
	}
	if err != nil {
		return nil, nil, err
	}
	return conn, first, conn.SetDeadline(time.Time{})
}

// handshake secures a connection, which then stays open only while its certificate is not revoked.
func (m *mux) handshake(conn *tls.Conn) error {
	err := conn.Handshake()
	if err == nil {
		m.revoked.Watch(conn)
	} else if errors.Is(err, secure.ErrRevoked) {
		m.warn("refused a certificate", zap.Stringer("from", conn.RemoteAddr()), zap.Error(err))
		// Closing with unread data would reset the connection before the caller has read the alert.
		_, _ = io.Copy(io.Discard, conn.NetConn()) // until the caller hangs up, or helloTimeout
	}
	return err
}

// Connections of gRPC begin with "PRI * HTTP/2.0".
const grpcMagic = "PR"

var (
	errNoCertificate = errors.New("without a certificate there is only the web page")
	errUser          = errors.New("users cannot be coordinators")
)

// certified reports whether the other side has shown a certificate of the cluster, or none is needed.
func certified(conn net.Conn) bool {
	secured, ok := inner(conn).(*tls.Conn)
	return !ok || len(secured.ConnectionState().VerifiedChains) > 0
}

// warn logs a refusal, but at most one per warnAgain.
func (m *mux) warn(message string, fields ...zap.Field) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.warned) >= warnAgain {
		m.warned = time.Now()
		m.log.Warn(message, fields...)
	}
}

// close ends serve and all inboxes.
func (m *mux) close() {
	m.mu.Lock()
	m.closed = true
	for c := range m.greeted {
		c.Close()
	}
	m.mu.Unlock()
	m.listener.Close()
	m.grpc.Close()
	m.raft.Close()
	m.http.Close()
}

// peeked is a connection whose first bytes have already been read.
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

// inbox is a net.Listener for connections that were accepted elsewhere.
type inbox struct {
	address net.Addr
	conns   chan net.Conn
	once    sync.Once
	done    chan struct{}
}

func newInbox(a net.Addr) *inbox {
	return &inbox{address: a, conns: make(chan net.Conn), done: make(chan struct{})}
}

func (i *inbox) put(c net.Conn) {
	select {
	case i.conns <- c:
	case <-i.done:
		c.Close()
	}
}

func (i *inbox) Accept() (net.Conn, error) {
	select {
	case c := <-i.conns:
		return c, nil
	case <-i.done:
		return nil, net.ErrClosed
	}
}

func (i *inbox) Close() error {
	i.once.Do(func() { close(i.done) })
	return nil
}

func (i *inbox) Addr() net.Addr { return i.address }
