package localuser

import (
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/user"
	"runtime"
	"strconv"
	"strings"
	"time"
)

const (
	tablesDir = "/proc/net"
	// noPeer is the remote address under which the tables list a listening socket.
	noPeer = "0.0.0.0:0"
	// refusalTimeout is how long a refused client may keep its connection open without sending a request.
	refusalTimeout = 10 * time.Second
	// ownCluster is the advice for a user who has run into somebody else's cluster.
	ownCluster = "start a cluster of your own on a free port, as in `lockstep up --listen 127.0.0.1:7600`; your commands then use it"
)

// Supported reports whether this system reveals the owners of sockets. Some sandboxes imitate Linux without doing so,
// which is why Supported tries it.
func Supported() bool {
	if runtime.GOOS != "linux" {
		return false
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return false
	}
	defer l.Close()
	_, ok := Owner(os.DirFS(tablesDir), l.Addr().String(), noPeer)
	return ok
}

// PortError explains why a node could not listen at an address, if another user's program listens there. Otherwise it
// returns nil.
func PortError(address string) error {
	uid, ok := Owner(os.DirFS(tablesDir), address, noPeer)
	if !ok || uid == os.Geteuid() {
		return nil
	}
	return fmt.Errorf("a program of %s already listens at %s: %s", describe(uid), address, ownCluster)
}

func describe(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return "the user " + u.Username
	}
	return fmt.Sprint("the user with uid ", uid)
}

// Private wraps a listener on loopback, so that it accepts only connections from the current user and from root. Other
// users get an error that explains the refusal, over gRPC or HTTP. Call it only if [Supported] returns true.
func Private(l net.Listener) net.Listener { return private(l, os.DirFS(tablesDir), os.Geteuid()) }

func private(l net.Listener, tables fs.FS, uid int) net.Listener {
	message := fmt.Sprintf("the lockstep node at %s serves only %s, who can share it by starting it with --listen; otherwise %s", l.Addr(), describe(uid), ownCluster)
	refuser := &http.Server{Handler: refusal(message), Protocols: new(http.Protocols), ReadTimeout: refusalTimeout}
	refuser.Protocols.SetHTTP1(true)
	refuser.Protocols.SetUnencryptedHTTP2(true)
	return &listener{Listener: l, tables: tables, uid: uid, refuser: refuser}
}

type listener struct {
	net.Listener
	tables  fs.FS
	uid     int
	refuser *http.Server // serves the connections of other users, which never reach the caller of Accept
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}

		switch uid, known := Owner(l.tables, conn.RemoteAddr().String(), conn.LocalAddr().String()); {
		case !known:
			conn.Close() // Usually the client has already gone. If not, it sees a broken connection and tries again.
		case uid == l.uid || uid == 0:
			return conn, nil
		default:
			// Serve starts a goroutine for the connection, and returns when it asks for a second one.
			_ = l.refuser.Serve(&oneConn{Listener: l.Listener, conn: conn})
		}
	}
}

func (l *listener) Close() error {
	defer l.refuser.Close()
	return l.Listener.Close()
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

// refusal is an HTTP handler that denies every request with the same message.
type refusal string

func (message refusal) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
		http.Error(w, string(message), http.StatusForbidden)
		return
	}
	// A gRPC error is a response without a body, whose headers hold the status.
	const permissionDenied = "7"
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Grpc-Status", permissionDenied)
	w.Header().Set("Grpc-Message", url.PathEscape(string(message)))
}
