package localuser

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"
)

// requestTimeout is how long a client that has not been admitted may take to send a request.
const requestTimeout = 10 * time.Second

// A check decides whether a new connection is admitted. It may read from the connection, and so it returns the
// connection to use from then on. A nil connection means that the client gets no answer.
type check func(context.Context, net.Conn) (_ net.Conn, admitted bool)

// Listener is a listener on loopback that keeps other users out. [ByOwner] and [ByToken] create one.
//
// Each connection is checked in a goroutine of its own, so that a silent client does not delay the others.
type Listener struct {
	net.Listener
	check   check
	refuser *http.Server // answers the clients that were not admitted, which never reach the caller of Accept
	results chan accepted

	open        context.Context // ends when Close is called
	stop        context.CancelFunc
	running     sync.WaitGroup
	beforeClose func() // may be nil
}

// accepted is a result of Accept.
type accepted struct {
	conn net.Conn
	err  error
}

func newListener(inner net.Listener, check check, refusal http.HandlerFunc) *Listener {
	l := &Listener{Listener: inner, check: check, results: make(chan accepted)}
	l.open, l.stop = context.WithCancel(context.Background())
	l.refuser = &http.Server{Handler: refusal, Protocols: new(http.Protocols), ReadTimeout: requestTimeout}
	l.refuser.Protocols.SetHTTP1(true)
	l.refuser.Protocols.SetUnencryptedHTTP2(true)

	l.running.Go(func() {
		for l.open.Err() == nil {
			conn, err := inner.Accept()
			if err != nil {
				l.deliver(accepted{err: err})
				continue
			}
			l.running.Go(func() { l.screen(conn) })
		}
	})
	return l
}

// screen passes a new connection either to the caller of Accept or to the refuser.
func (l *Listener) screen(raw net.Conn) {
	keep := context.AfterFunc(l.open, func() { raw.Close() })
	conn, admitted := l.check(l.open, raw)
	keep()

	switch {
	case conn == nil:
		raw.Close()
	case !admitted:
		// Serve starts a goroutine for the connection, and returns when it asks for a second one.
		_ = l.refuser.Serve(&oneConn{Listener: l.Listener, conn: conn})
	case !l.deliver(accepted{conn: conn}):
		raw.Close()
	}
}

// deliver waits until Accept takes a result. It returns false if the listener is closed first.
func (l *Listener) deliver(a accepted) bool {
	select {
	case l.results <- a:
		return true
	case <-l.open.Done():
		return false
	}
}

// Accept returns the next connection that was admitted.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.results:
		return a.conn, a.err
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

// Close closes the port, and all connections that Accept has not returned.
func (l *Listener) Close() error {
	l.stop()
	if l.beforeClose != nil {
		l.beforeClose()
	}
	err := l.Listener.Close()
	l.running.Wait()
	l.refuser.Close()
	return err
}

// oneConn is a listener that yields a single connection, which has already been accepted.
type oneConn struct {
	net.Listener
	conn net.Conn
}

func (o *oneConn) Accept() (net.Conn, error) {
	conn := o.conn
	if conn == nil {
		return nil, net.ErrClosed
	}
	o.conn = nil
	return conn, nil
}

// Close leaves the underlying listener open.
func (*oneConn) Close() error { return nil }

// These are gRPC status codes.
const permissionDenied, unavailable = 7, 14

// refuse denies a request over gRPC, with the given code, or over HTTP. It also closes the connection, so that the
// client's next attempt is checked again.
func refuse(w http.ResponseWriter, r *http.Request, code int, message string) {
	w.Header().Set("Connection", "close")
	if !strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
		http.Error(w, message, http.StatusForbidden)
		return
	}
	// A gRPC error is a response without a body, whose headers hold the status.
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Grpc-Status", strconv.Itoa(code))
	w.Header().Set("Grpc-Message", url.PathEscape(message))
}
