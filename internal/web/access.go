package web

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// Access controls who may use a web UI that is served with TLS. A client needs either a certificate of the
// cluster or the token. The server marks connections that have a certificate with Trusted. A browser enters the token
// in the sign-in form and receives a cookie, while a program sends `Authorization: Bearer TOKEN`.
type Access struct {
	// Token is the shared secret. If it is empty, only certificates are accepted.
	Token string
	// File is the path of the token file, which the sign-in form shows to users.
	File string
}

const (
	minToken   = 16 // the minimum length of a token, in characters
	cookieName = "lockstep-page"
	cookieLife = 30 * 24 * time.Hour
	// maxForm is the maximum size of a submitted sign-in form, in bytes.
	maxForm = 4096
)

// ReadToken returns the token that is stored in a file. If the file does not exist, it is created with a random token.
func ReadToken(path string) (string, error) {
	var text []byte
	read := func() (err error) {
		text, err = os.ReadFile(path)
		return err
	}

	err := atomicfile.WhileBusy(read)
	if errors.Is(err, fs.ErrNotExist) {
		if err := makeToken(path); err != nil {
			return "", err
		}
		err = atomicfile.WhileBusy(read)
	}
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(text))
	if len(token) < minToken || strings.ContainsAny(token, " \t\r\n") {
		return "", fmt.Errorf("%s: the token must have at least %d characters and no spaces; delete the file to get a random token", path, minToken)
	}
	return token, nil
}

// makeToken writes a random token to a file, unless another process has just done so.
func makeToken(path string) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".token-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.WriteString(strings.ToLower(rand.Text()) + "\n")
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Link(f.Name(), path); err == nil || errors.Is(err, fs.ErrExist) {
		return nil
	}
	return atomicfile.Rename(f.Name(), path) // Fall back to renaming on file systems without hard links.
}

type trusted struct{}

// Trusted returns a context that marks requests as authenticated. Use it for a connection whose client has presented a
// TLS certificate of the cluster.
func Trusted(ctx context.Context) context.Context { return context.WithValue(ctx, trusted{}, true) }

// publicPaths lists the paths that need no authentication, because the sign-in form loads them.
var publicPaths = map[string]bool{"/style.css": true, "/icon.svg": true}

// admit wraps a handler so that only authenticated requests reach it. Other requests get the sign-in form, or an error
// if they are API calls.
func (a *Access) admit(next http.Handler) http.Handler {
	if a == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost && !strings.HasPrefix(r.URL.Path, "/api/"):
			// The form is sent to the URL at which it was shown. The browser then keeps the part after #, so that a
			// link to a run still leads there after signing in.
			a.signIn(w, r)
		case a.authenticated(r) || r.Method == http.MethodGet && publicPaths[r.URL.Path]:
			next.ServeHTTP(w, r)
		case strings.HasPrefix(r.URL.Path, "/api/"):
			refuse(w, http.StatusUnauthorized, errors.New("sign in first: "+a.remedy()))
		default:
			a.form(w, "")
		}
	})
}

func (a *Access) authenticated(r *http.Request) bool {
	if r.Context().Value(trusted{}) != nil {
		return true
	}
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return a.isToken(token)
	}
	c, err := r.Cookie(cookieName)
	return err == nil && a.Token != "" && equalSecrets(c.Value, a.cookie())
}

// isToken reports whether the given string is the secret token that grants access to the web UI.
func (a *Access) isToken(token string) bool {
	return a.Token != "" && equalSecrets(strings.TrimSpace(token), a.Token)
}

// equalSecrets compares two secrets in constant time.
func equalSecrets(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}

// cookie returns the value of the session cookie. It is a hash, and does not reveal the token.
func (a *Access) cookie() string {
	sum := sha256.Sum256([]byte("lockstep page\x00" + a.Token))
	return hex.EncodeToString(sum[:])
}

func (a *Access) signIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	if !a.isToken(r.PostFormValue("token")) {
		a.form(w, "That is not the token.")
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: a.cookie(), Path: "/", MaxAge: int(cookieLife.Seconds()),
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: true})
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

//go:embed signin.html
var formText string

var formPage = template.Must(template.New("sign-in").Parse(formText))

// remedy returns the text that tells a user how to get access.
func (a *Access) remedy() string {
	if a.Token == "" {
		return "the coordinators have no token for browsers; start them with --page-token FILE"
	}
	return "the token is in " + cmp.Or(a.File, "the file that --page-token names") + " on the coordinator's machine"
}

// form responds with the sign-in form.
func (a *Access) form(w http.ResponseWriter, problem string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(http.StatusUnauthorized)
	// Ignore the error, which means that the browser has disconnected.
	_ = formPage.Execute(w, map[string]any{"Problem": problem, "Remedy": a.remedy(), "Token": a.Token != "", "File": a.File})
}
