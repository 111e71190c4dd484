package web

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"sync"
)

const privateCookie = "lockstep-ui"

// Private keeps the other users of this machine out of a web UI on 127.0.0.1.
//
// Linux tells who holds the other end of a connection, so this user and root need no secret there. All other
// connections need a token: in the URL, which a browser trades for a cookie, or as `Authorization: Bearer TOKEN`.
// The token is kept in a file, so that open tabs and bookmarks work with the next server.
type Private struct {
	file    string
	token   func() string
	uid     int
	sockets fs.FS // see socketUser; nil on other systems
	open    bool  // see WaiveToken
}

// NewPrivate returns a Private whose token is in a file, which is created when it is first needed. If that
// fails, the token lasts as long as this process.
func NewPrivate(file string) *Private {
	p := &Private{file: file, uid: os.Geteuid(), token: sync.OnceValue(func() string {
		if file != "" && os.MkdirAll(filepath.Dir(file), 0o700) == nil {
			if token, err := ReadToken(file); err == nil {
				return token
			}
		}
		return rand.Text()
	})}
	if runtime.GOOS == "linux" {
		p.sockets = os.DirFS("/proc/net")
	}
	return p
}

// WaiveToken admits every user of the machine on systems other than Linux, and reports whether it
// does. Scripts for `lockstep ui` know of no token. Call it before URL and Server.
func (p *Private) WaiveToken() bool {
	p.open = p.sockets == nil
	return p.open
}

func (p *Private) needsToken(l net.Listener) bool { return !p.owns(l.Addr().String(), "0.0.0.0:0") }

// URL returns the link that lets this user in. It has the token only if the system does not name the users of sockets.
func (p *Private) URL(l net.Listener) string {
	if p.open || !p.needsToken(l) {
		return fmt.Sprint("http://", l.Addr())
	}
	return fmt.Sprintf("http://%s/?token=%s", l.Addr(), url.QueryEscape(p.token()))
}

// owns reports whether this user or root holds a socket.
func (p *Private) owns(local, remote string) bool {
	if p.sockets == nil {
		return false
	}
	uid, ok := socketUser(p.sockets, local, remote)
	if !ok { // a table that changes while it is read can skip a row
		uid, ok = socketUser(p.sockets, local, remote)
	}
	return ok && (uid == p.uid || uid == 0)
}

// Server is like the function Server, but admits only this user.
func (p *Private) Server(handler http.Handler) *http.Server {
	server := Server(p.admit(handler))
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if p.owns(conn.RemoteAddr().String(), conn.LocalAddr().String()) {
			return Trusted(ctx)
		}
		return ctx
	}
	return server
}

func (p *Private) admit(next http.Handler) http.Handler {
	return own(nil, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cookie, err := r.Cookie(privateCookie)
		switch {
		case p.open, r.Context().Value(trusted{}) != nil:
		case same(r.URL.Query().Get("token"), p.token()):
			http.SetCookie(w, &http.Cookie{Name: privateCookie, Value: p.token(), Path: "/", MaxAge: int(cookieLife.Seconds()),
				HttpOnly: true, SameSite: http.SameSiteLaxMode})
			http.Redirect(w, r, "/", http.StatusSeeOther)
			return
		case same(r.Header.Get("Authorization"), "Bearer "+p.token()):
			r.Header.Del("Authorization")
		case err != nil || !same(cookie.Value, p.token()):
			w.Header().Set("Connection", "close")
			refuse(w, http.StatusForbidden, errors.New("this web UI admits only the user who started it: open the link that lockstep printed, "+
				"or /?token=TOKEN with the token in "+p.file))
			return
		}
		dropCookie(r, privateCookie) // Proxy would pass it on
		next.ServeHTTP(w, r)
	}))
}

func dropCookie(r *http.Request, name string) {
	cookies := r.Cookies()
	r.Header.Del("Cookie")
	for _, c := range cookies {
		if c.Name != name {
			r.AddCookie(c)
		}
	}
}
