package mux

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"go.uber.org/zap"
)

// busy is a listener whose first calls of Accept fail, as with too many open files.
type busy struct {
	net.Listener
	failures int
}

func (b *busy) Accept() (net.Conn, error) {
	if b.failures > 0 {
		b.failures--
		return nil, errors.New("too many open files")
	}
	return b.Listener.Accept()
}

func TestAcceptContinuesAfterErrors(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := New(&busy{l, 2}, nil, nil, nil, zap.NewNop())
	served := make(chan error, 1)
	go func() { served <- m.Serve() }()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("PRI")); err != nil {
		t.Fatal(err)
	}
	got, err := m.GRPC().Accept()
	if err != nil {
		t.Fatal(err)
	}
	got.Close()
	m.Close()
	if err := <-served; err != nil {
		t.Error(err)
	}
}

func TestPlainHTTPIsToldOfTLS(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := New(l, &tls.Config{}, nil, nil, zap.NewNop())
	go func() { _ = m.Serve() }() // until Close
	defer m.Close()
	answer, err := http.Get("http://" + l.Addr().String() + "/" + strings.Repeat("x", 4000)) // more than the handshake reads
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if text, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode != http.StatusBadRequest || !strings.Contains(string(text), "lockstep ui -c joined") {
		t.Errorf("%s, %v: %s", answer.Status, err, text)
	}
}
