package secure

import (
	"errors"
	"io"
	"net"
	"runtime"
	"testing"
	"time"
)

func TestClientDropsARevokedServer(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	if err := errors.Join(GenerateCA(dir, now), Issue(dir, "w1", nil, now), Issue(dir, "w2", nil, now)); err != nil {
		t.Fatal(err)
	}
	conf := Files(dir, "w1")
	list, err1 := OpenRevocations(&conf, dir)
	client, err2 := ClientCredentials(conf)
	server, err3 := ServerCredentials(Files(dir, "w2"), "")
	l, err4 := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	connect := func() (net.Conn, error) {
		go func() {
			if raw, err := l.Accept(); err == nil {
				defer raw.Close()
				_, _, _ = server.ServerHandshake(raw)
				_, _ = io.Copy(io.Discard, raw)
			}
		}()
		raw, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conn, _, err := client.ClientHandshake(t.Context(), "w2", raw)
		return conn, err
	}
	open, err := connect()
	if err != nil {
		t.Fatal(err)
	}
	runtime.GC() // must not forget a connection in use
	if err := list.Add([]Revocation{{Name: "w2", At: now}, {Name: "w2", At: now.Add(-time.Minute)}}); err != nil {
		t.Fatal(err)
	}
	if _, err := open.Write([]byte{0}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the open connection: %v", err)
	}
	if _, err := connect(); !errors.Is(err, ErrRevoked) {
		t.Errorf("a new connection: %v", err)
	}
	for watched := 1; watched > 0; runtime.GC() {
		if time.Since(now) > time.Minute {
			t.Fatal("the list keeps a connection that nobody uses")
		}
		list.mu.Lock()
		watched = len(list.conns)
		list.mu.Unlock()
	}
}
