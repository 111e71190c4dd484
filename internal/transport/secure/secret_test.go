package secure

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

func TestOnlyTheSameSecretConnects(t *testing.T) {
	derive := func(secret string, now time.Time) Config {
		c, err := FromSecret(t.TempDir(), secret, []string{"first.example"}, now)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	server := derive("one secret for all", time.Now())

	// connect returns the errors of both sides. A stranger does not care who the server is.
	connect := func(client Config, stranger bool) (clientErr, serverErr error) {
		serverTLS, err := ServerTLS(server, ":7400")
		clientTLS, clientErr := ClientTLS(client)
		listener, listenErr := net.Listen("tcp", "127.0.0.1:0")
		if err := errors.Join(err, clientErr, listenErr); err != nil {
			t.Fatal(err)
		}
		defer listener.Close()

		accepted := make(chan error)
		go func() {
			conn, err := listener.Accept()
			if err == nil {
				defer conn.Close()
				err = tls.Server(conn, serverTLS).Handshake()
			}
			accepted <- err
		}()

		config := clientTLS()
		config.ServerName, config.InsecureSkipVerify = "first.example", stranger
		conn, clientErr := tls.Dial("tcp", listener.Addr().String(), config)
		if clientErr == nil {
			defer conn.Close()
		}
		return clientErr, <-accepted
	}

	if clientErr, serverErr := connect(derive("one secret for all", time.Now().Add(48*time.Hour)), false); clientErr != nil || serverErr != nil {
		t.Errorf("the same secret, on a machine with a wrong clock: client %v, server %v", clientErr, serverErr)
	}
	other := derive("another long secret", time.Now())
	if clientErr, _ := connect(other, false); clientErr == nil {
		t.Error("a client trusts a server with another secret")
	}
	if _, serverErr := connect(other, true); serverErr == nil {
		t.Error("the server admits a client with another secret")
	}

	if info, err := os.Stat(filepath.Dir(server.Key)); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o700 {
		t.Errorf("the folder of the key: %v, %v", info, err)
	}
}
