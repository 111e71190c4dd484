package localuser

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// startGrace is how long after its start a node asks clients without the token to try again. They may have looked for
// the token just before it was written.
const startGrace = time.Second

// ByToken wraps a listener on loopback, so that it accepts only connections that present a new token. It writes the
// token to a file that only the current user can read, and Close removes that file.
func ByToken(l net.Listener) (*Listener, error) { return byToken(l, startGrace) }

func byToken(inner net.Listener, grace time.Duration) (*Listener, error) {
	at, err := netip.ParseAddrPort(inner.Addr().String())
	if err != nil {
		return nil, err
	}
	g := &tokenGuard{token: token(rand.Text()), address: at, cookie: fmt.Sprint("lockstep-node-", at.Port())}
	if g.file, err = tokenFile(at); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(g.file), 0o700); err != nil {
		return nil, err
	}
	if err := atomicfile.WritePrivate(g.file, []byte(g.token)); err != nil {
		return nil, err
	}
	g.strictFrom = time.Now().Add(grace)

	l := newListener(inner, g.check, g.refuse)
	// Remove the file only once, and while the port is still ours. Later it may belong to the next node.
	l.beforeClose = sync.OnceFunc(func() { _ = os.Remove(g.file) })
	return l, nil
}

// tokenGuard checks the connections of a node that needs a token.
type tokenGuard struct {
	token      token
	address    netip.AddrPort
	file       string
	cookie     string    // the name of the browser's cookie
	strictFrom time.Time // the end of the grace period; see startGrace
}

// check admits a connection by its first HTTP request, apart from challenges. Besides CONNECT, that can be an ordinary
// request with the browser's cookie, or with the token as `Authorization: Bearer TOKEN`.
func (g *tokenGuard) check(_ context.Context, conn net.Conn) (net.Conn, bool) {
	// Ignore the errors of deadlines and writes: if the connection is broken, the next read fails.
	_ = conn.SetDeadline(time.Now().Add(requestTimeout))
	defer func() { _ = conn.SetDeadline(time.Time{}) }()

	var seen bytes.Buffer
	requests := bufio.NewReader(io.TeeReader(io.LimitReader(conn, maxGreeting), &seen))
	r, err := http.ReadRequest(requests)
	if err == nil && r.Header.Get(challengeHeader) != "" {
		fmt.Fprintf(conn, "HTTP/1.1 204 No Content\r\n%s: %s\r\n\r\n", proofHeader, g.token.proof(r.Header.Get(challengeHeader)))
		seen.Next(seen.Len() - requests.Buffered())
		r, err = http.ReadRequest(requests)
	}
	if err != nil {
		return nil, false
	}

	if r.Method == http.MethodConnect && equal(r.Header.Get("Proxy-Authorization"), g.token.credentials()) {
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n")
		return conn, true
	}
	cookie, err := r.Cookie(g.cookie)
	admitted := err == nil && equal(cookie.Value, g.token.forBrowsers()) || equal(r.Header.Get("Authorization"), "Bearer "+string(g.token))
	return &replayed{conn, io.MultiReader(&seen, conn)}, admitted
}

// refuse answers a request that was not admitted. A browser that has followed the [Link] gets its cookie.
func (g *tokenGuard) refuse(w http.ResponseWriter, r *http.Request) {
	if secret := g.token.forBrowsers(); equal(r.URL.Query().Get("token"), secret) {
		http.SetCookie(w, &http.Cookie{Name: g.cookie, Value: secret, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode})
		w.Header().Set("Connection", "close")
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return
	}

	code := permissionDenied
	if time.Now().Before(g.strictFrom) {
		code = unavailable
	}
	refuse(w, r, code, fmt.Sprintf("the lockstep node at %s serves only the user who started it, whose commands find its token in %s. If that is you, use lockstep 0.12 or newer with the same LOCKSTEP_HOME, and open the web UI with `lockstep ui -c %s`. If you are another user, %s",
		g.address, g.file, g.address, ownCluster))
}

// replayed is a connection whose first bytes were already read. Read returns these bytes again.
type replayed struct {
	net.Conn
	all io.Reader
}

func (r *replayed) Read(p []byte) (int, error) { return r.all.Read(p) }
