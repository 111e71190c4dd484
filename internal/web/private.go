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

	"github.com/lockstep-ml/lockstep/internal/transport/localuser"
)

const privateCookie = "lockstep-ui"

// Private keeps the other users of this machine out of a web UI on 127.0.0.1.
//
// Linux reveals which user owns the other end of a local connection, so the current user and root need no secret there.
// All other connections need a token, either in the URL, which a browser exchanges for a cookie, or as `Authorization:
// Bearer TOKEN`. The token is stored in a file, so that open tabs and bookmarks still work after a restart.
type Private struct {
	file    string
	token   func() string
	uid     int
	sockets fs.FS // /proc/net, which lists the owners of sockets; nil outside Linux
}

// NewPrivate returns a Private whose token is stored in the given file. The file is created when the token is first
// needed. If that fails, a random token is used for the lifetime of this process.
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

func (p *Private) needsToken(l net.Listener) bool { return !p.owns(l.Addr().String(), "0.0.0.0:0") }

// URL returns the link with which the current user opens the web UI. It includes the token only if the system does not
// reveal the owners of sockets.
func (p *Private) URL(l net.Listener) string {
	if !p.needsToken(l) {
		return fmt.Sprint("http://", l.Addr())
	}
	return fmt.Sprintf("http://%s/?token=%s", l.Addr(), url.QueryEscape(p.token()))
}

// owns reports whether the socket with the given addresses belongs to the current user or to root.
func (p *Private) owns(local, remote string) bool {
	if p.sockets == nil {
		return false
	}
	uid, ok := localuser.Owner(p.sockets, local, remote)
	return ok && (uid == p.uid || uid == 0)
}

// Server returns an HTTP server like the package-level function Server, but admits only the current user.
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
	return sameOriginOnly(nil, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cookie, err := r.Cookie(privateCookie)
		switch {
		case r.Context().Value(trusted{}) != nil:
		case equalSecrets(r.URL.Query().Get("token"), p.token()):
			http.SetCookie(w, &http.Cookie{Name: privateCookie, Value: p.token(), Path: "/", MaxAge: int(cookieLife.Seconds()),
				HttpOnly: true, SameSite: http.SameSiteLaxMode})
			http.Redirect(w, r, "/", http.StatusSeeOther)
			return
		case equalSecrets(r.Header.Get("Authorization"), "Bearer "+p.token()):
			r.Header.Del("Authorization")
		case err != nil || !equalSecrets(cookie.Value, p.token()):
			w.Header().Set("Connection", "close")
			refuse(w, http.StatusForbidden, errors.New("this web UI admits only the user who started it: open the link that lockstep printed, "+
				"or /?token=TOKEN with the token in "+p.file))
			return
		}
		dropCookie(r, privateCookie) // Otherwise Proxy would forward the cookie to the coordinator.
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
