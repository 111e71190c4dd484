package web

import (
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"testing/fstest"
)

// servePrivate starts a server that fails the test if a secret reaches its handler.
func servePrivate(t *testing.T, p *Private) *httptest.Server {
	s := httptest.NewUnstartedServer(nil)
	s.Config = p.Server(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if secret := r.Header.Get("Cookie") + r.Header.Get("Authorization") + r.URL.RawQuery; secret != "" {
			t.Errorf("the handler got %q", secret)
		}
	}))
	s.Start()
	t.Cleanup(s.Close)
	return s
}

func TestPrivateAdmitsOnlyItsUser(t *testing.T) {
	file := filepath.Join(t.TempDir(), "home", "token")
	jar, _ := cookiejar.New(nil)
	expect := func(want int, url string, header http.Header) {
		t.Helper()
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		if header != nil {
			r.Header = header
		}
		answer, err := (&http.Client{Jar: jar}).Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if answer.Body.Close(); answer.StatusCode != want {
			t.Errorf("%s with %v: %s, want %d", url, header, answer.Status, want)
		}
	}
	native := NewPrivate(filepath.Join(t.TempDir(), "token"))
	expect(http.StatusOK, native.URL(servePrivate(t, native).Listener), nil)

	first, next := NewPrivate(file), NewPrivate(file)
	first.sockets, next.sockets = nil, nil
	s := servePrivate(t, first)
	expect(http.StatusForbidden, s.URL+"/api/runs", nil)
	expect(http.StatusForbidden, s.URL+"/?token=guess", http.Header{"Authorization": {"Bearer "}, "Cookie": {privateCookie + "="}})
	expect(http.StatusOK, s.URL+"/api/runs", http.Header{"Authorization": {"Bearer " + first.token()}})
	expect(http.StatusOK, first.URL(s.Listener), nil)
	expect(http.StatusOK, servePrivate(t, next).URL+"/api/runs", nil) // an open tab follows the next training

	for _, system := range []string{"Linux", "Linux without the socket", "other"} {
		p, table := NewPrivate(file), &fstest.MapFile{}
		switch p.sockets = (fstest.MapFS{"tcp": table}); system {
		case "Linux":
			table.Data = fmt.Appendf(nil, "0: 0100007F:%04X 00000000:0000 0A 0:0 0:0 0 %d 0 7 1\n", s.Listener.Addr().(*net.TCPAddr).Port, p.uid)
		case "other":
			p.sockets = nil
		}
		if hasToken := p.URL(s.Listener) != s.URL; hasToken == (system == "Linux") {
			t.Errorf("%s: the link is %s", system, p.URL(s.Listener))
		}
		jar, _ = cookiejar.New(nil)
		expect(http.StatusForbidden, servePrivate(t, p).URL+"/api/runs", nil)
	}
}

func TestPrivateKnowsTheUsersOfSockets(t *testing.T) {
	row := func(local, remote string, uid, inode int) string {
		return fmt.Sprintf("   0: %s %s 01 00000000:00000000 00:00000000 00000000  %d        0 %d 1\n", local, remote, uid, inode)
	}
	const host, mapped, server = "0100007F:", "0000000000000000FFFF0000", "0100007F:1D38"
	p := &Private{uid: 1000, sockets: fstest.MapFS{
		"tcp": {Data: []byte(row(host+"0001", server, 1000, 7) + row(server, host+"0002", 1000, 8) + row(host+"0002", server, 1001, 9) +
			row(host+"0003", server, 0, 0) + row(host+"0004", server, 0, 10) + row(host+"0006", host+"0050", 1000, 11))},
		"tcp6": {Data: []byte(row(mapped+host+"0005", mapped+server, 1000, 12))},
	}}
	for i, c := range []struct {
		who  string
		want bool
	}{{"the user", true}, {"another user", false}, {"a closed socket", false}, {"root", true}, {"the user with IPv6", true}, {"a socket to another server", false}} {
		if got := p.owns(fmt.Sprint("127.0.0.1:", i+1), "127.0.0.1:7480"); got != c.want {
			t.Errorf("%s: admitted %t", c.who, got)
		}
	}
}
