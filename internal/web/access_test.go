package web

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

const token = "0123456789abcdef"

// ask sends a request from another machine and returns the answer.
func ask(t *testing.T, a *Access, r *http.Request, prepare func(*http.Request)) *httptest.ResponseRecorder {
	t.Helper()
	r.Host = "10.0.0.1:7400"
	r.RemoteAddr = "10.0.0.9:50000"
	if prepare != nil {
		prepare(r)
	}
	w := httptest.NewRecorder()
	Handler(Config{Access: a, Runs: runs.Store{Dir: t.TempDir()}}).ServeHTTP(w, r)
	return w
}

func TestAccess(t *testing.T) {
	both, onlyCertificates := &Access{Token: token}, &Access{}
	bearer := func(value string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+value) }
	}
	cookie := func(value string) func(*http.Request) {
		return func(r *http.Request) { r.AddCookie(&http.Cookie{Name: cookieName, Value: value}) }
	}
	certificate := func(r *http.Request) { *r = *r.WithContext(Trusted(r.Context())) }
	here := func(r *http.Request) { r.RemoteAddr = "127.0.0.1:50000" }
	for name, c := range map[string]struct {
		access  *Access
		prepare func(*http.Request)
		ok      bool
	}{
		"everybody":             {nil, nil, true},
		"nothing":               {both, nil, false},
		"token":                 {both, bearer(token), true},
		"wrong token":           {both, bearer(token + "0"), false},
		"empty token":           {onlyCertificates, bearer(""), false},
		"cookie":                {both, cookie(both.cookie()), true},
		"the token as a cookie": {both, cookie(token), false},
		"cookie of no token":    {onlyCertificates, cookie(onlyCertificates.cookie()), false},
		"certificate":           {onlyCertificates, certificate, true},
		"this machine with TLS": {both, here, false},
	} {
		w := ask(t, c.access, httptest.NewRequest("GET", "/api/runs", nil), c.prepare)
		if got := w.Code == http.StatusOK; got != c.ok || !got && w.Code != http.StatusUnauthorized {
			t.Errorf("%s: status %d", name, w.Code)
		}
	}
	if w := ask(t, both, httptest.NewRequest("GET", "/style.css", nil), nil); w.Code != http.StatusOK {
		t.Errorf("the style of the sign-in form: status %d", w.Code)
	}
	if w := ask(t, both, httptest.NewRequest("POST", "/style.css", nil), nil); w.Code != http.StatusUnauthorized {
		t.Errorf("another method: status %d", w.Code)
	}
}

// The form says where the token is, and gives a cookie for it.
func TestSignIn(t *testing.T) {
	a := &Access{Token: token, File: "/etc/lockstep/<b>token"}
	form := ask(t, a, httptest.NewRequest("GET", "/", nil), nil)
	if text := form.Body.String(); form.Code != http.StatusUnauthorized || !strings.Contains(text, "<pre>/etc/lockstep/&lt;b&gt;token</pre>") || !strings.Contains(text, "<form") {
		t.Errorf("the form is %d %s", form.Code, text)
	}
	send := func(value string) *httptest.ResponseRecorder {
		r := httptest.NewRequest("POST", "/", strings.NewReader(url.Values{"token": {value}}.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		return ask(t, a, r, nil)
	}
	if w := send("wrong"); w.Code != http.StatusUnauthorized || len(w.Result().Cookies()) > 0 || !strings.Contains(w.Body.String(), "not the token") {
		t.Errorf("a wrong token gets %d %v", w.Code, w.Result().Cookies())
	}
	if w := send(strings.Repeat("x", 2*maxForm)); w.Code != http.StatusUnauthorized {
		t.Errorf("a long token gets %d", w.Code)
	}
	w := send(" " + token + "\n")
	cookies := w.Result().Cookies()
	if w.Code != http.StatusSeeOther || len(cookies) != 1 || !cookies[0].HttpOnly || !cookies[0].Secure || strings.Contains(cookies[0].Value, token) {
		t.Fatalf("the token gets %d %v", w.Code, cookies)
	}
	if w := ask(t, a, httptest.NewRequest("GET", "/api/runs", nil), func(r *http.Request) { r.AddCookie(cookies[0]) }); w.Code != http.StatusOK {
		t.Errorf("the cookie gets %d", w.Code)
	}
	if w := ask(t, &Access{}, httptest.NewRequest("GET", "/", nil), nil); strings.Contains(w.Body.String(), "<form") || !strings.Contains(w.Body.String(), "--page-token FILE") {
		t.Errorf("without a token: %s", w.Body)
	}
}

func TestReadToken(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	made, err := ReadToken(path)
	again, err2 := ReadToken(path)
	if err != nil || err2 != nil || made != again || len(made) < minToken {
		t.Errorf("made %q (%v), then read %q (%v)", made, err, again, err2)
	}
	for _, text := range []string{"", "short\n", "a sentence of several words"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadToken(path); err == nil {
			t.Errorf("%q is the token %q", text, got)
		}
	}
}

// Coordinators that start at the same time with one file have the same token.
func TestOneTokenForAll(t *testing.T) {
	for range 20 {
		path := filepath.Join(t.TempDir(), "token")
		tokens := make(chan string)
		for range 8 {
			go func() {
				token, err := ReadToken(path)
				if err != nil {
					t.Error(err)
				}
				tokens <- token
			}()
		}
		first := <-tokens
		for range 7 {
			if token := <-tokens; token != first {
				t.Fatalf("tokens %s and %s", first, token)
			}
		}
	}
}
