package localuser

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// listenWithToken returns a listener that needs a token, whose file is in a new home directory.
func listenWithToken(t *testing.T, grace time.Duration) *Listener {
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	l, err := byToken(listen(t), grace)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func TestTokenAdmitsOnlyThoseWhoCanReadIt(t *testing.T) {
	if err := checkHealth(t, listenWithToken(t, 0), grpc.WithContextDialer(Dial)); err != nil {
		t.Errorf("the node's user: %v", err)
	}

	for grace, want := range map[time.Duration]codes.Code{0: codes.PermissionDenied, time.Hour: codes.Unavailable} {
		l := listenWithToken(t, grace)
		t.Setenv("LOCKSTEP_HOME", t.TempDir())
		err := checkHealth(t, l, grpc.WithContextDialer(Dial))
		if status.Code(err) != want || !strings.Contains(err.Error(), "serves only the user who started it") {
			t.Errorf("another user, with a grace period of %s: %v", grace, err)
		}
	}
}

func TestTokenFileLastsAsLongAsItsListener(t *testing.T) {
	l := listenWithToken(t, 0)
	path, err := tokenFile(netip.MustParseAddrPort(l.Addr().String()))
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("the token's file has the mode %s", info.Mode())
	}

	// A client that sends nothing must not delay Close.
	silent, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	l.Close()
	if _, err := os.Stat(path); err == nil {
		t.Error("the token has outlived its listener")
	}
}

func TestTokenInTheBrowser(t *testing.T) {
	l := listenWithToken(t, 0)
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go server.Serve(l)
	defer server.Close()
	address := l.Addr().String()
	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
	expect := func(want int, method, url string, header http.Header) {
		t.Helper()
		r, err := http.NewRequest(method, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header = header
		answer, err := browser.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != want {
			t.Errorf("%s %s with %v: got %s, want %d", method, url, header, answer.Status, want)
		}
	}

	page, secret := "http://"+address, findToken(address)
	expect(http.StatusForbidden, http.MethodGet, page, http.Header{})
	expect(http.StatusForbidden, http.MethodGet, page+"/?token=guess", http.Header{"Authorization": {"Bearer guess"}})
	expect(http.StatusForbidden, http.MethodConnect, page, http.Header{"Proxy-Authorization": {token(secret.forBrowsers()).credentials()}})
	expect(http.StatusOK, http.MethodGet, page, http.Header{"Authorization": {"Bearer " + string(secret)}})
	expect(http.StatusOK, http.MethodGet, Link(address), http.Header{})
	expect(http.StatusOK, http.MethodGet, page+"/api/runs", http.Header{})
	if strings.Contains(Link(address), string(secret)) {
		t.Error("the link contains the token itself")
	}
}

// A node that is killed leaves its token behind. The next program at its port must work as usual, and not get the token.
func TestTokenIsNotSentToAnotherServer(t *testing.T) {
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	other := listen(t)
	const left = token("left-behind")
	path, err := tokenFile(netip.MustParseAddrPort(other.Addr().String()))
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = os.WriteFile(path, []byte(left), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	received := make(chan string, 2)
	go func() {
		for range cap(received) {
			conn, err := other.Accept()
			if err != nil {
				return
			}
			var all bytes.Buffer
			requests := bufio.NewReader(io.TeeReader(conn, &all))
			for _, err := http.ReadRequest(requests); err == nil; _, err = http.ReadRequest(requests) {
				fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\n%s: guess\r\n\r\n", proofHeader)
			}
			conn.Close()
			received <- all.String()
		}
	}()

	conn, err := Dial(t.Context(), other.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(conn, "hello")
	conn.Close()
	if first := <-received; strings.Contains(first, string(left)) || strings.Contains(first, left.credentials()) {
		t.Errorf("the server got the token: %q", first)
	}
	if second := <-received; second != "hello" {
		t.Errorf("the server got %q on the connection that Dial returned", second)
	}
}

// scripted is a connection whose client sends fixed bytes and ignores the answers.
type scripted struct {
	net.Conn
	sent io.Reader
}

func (s scripted) Read(p []byte) (int, error) { return s.sent.Read(p) }
func (scripted) Write(p []byte) (int, error)  { return len(p), nil }
func (scripted) SetDeadline(time.Time) error  { return nil }

func FuzzNoGreetingIsAdmittedWithoutTheToken(f *testing.F) {
	for _, seed := range []string{"", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "R\x02c1", "CONNECT a:1 HTTP/1.0\r\nProxy-Authorization: Basic \r\n\r\n",
		"HEAD / HTTP/1.1\r\nLockstep-Challenge: a\r\n\r\nGET / HTTP/1.1\r\nCookie: node=\r\nAuthorization: Bearer \r\n\r\n"} {
		f.Add([]byte(seed))
	}
	g := &tokenGuard{token: token(token("seed").proof("unguessable")), cookie: "node"}
	f.Fuzz(func(t *testing.T, greeting []byte) {
		if _, admitted := g.check(context.Background(), scripted{sent: bytes.NewReader(greeting)}); admitted {
			t.Errorf("admitted %q", greeting)
		}
	})
}
