package secure

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/credentials"
)

// shake connects a client with a server and returns the serial number that the server shows.
func shake(t *testing.T, server, client credentials.TransportCredentials) (string, error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	answered := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			_, _, err = server.ServerHandshake(conn)
			conn.Close()
		}
		answered <- err
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, info, err := client.ClientHandshake(ctx, l.Addr().String(), conn)
	if err != nil {
		conn.Close()
		<-answered
		return "", err
	}
	return info.(credentials.TLSInfo).State.PeerCertificates[0].SerialNumber.String(), <-answered
}

func copyFiles(t *testing.T, to string, from ...string) {
	t.Helper()
	var all []byte
	for _, f := range from {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, text...)
	}
	if err := os.WriteFile(to, all, 0o600); err != nil {
		t.Fatal(err)
	}
}

// Certificates and their authority can be replaced while servers and clients run.
func TestRenewal(t *testing.T) {
	now := time.Now()
	dir, next := certs(t, now, "c1", "w1"), certs(t, now, "c1", "w1")
	old := filepath.Join(t.TempDir(), "ca.pem")
	copyFiles(t, old, filepath.Join(dir, "ca.pem"))
	server, err := ServerCredentials(Files(dir, "c1"), "0.0.0.0:0")
	if err != nil {
		t.Fatal(err)
	}
	client, err := ClientCredentials(Files(dir, "w1"))
	if err != nil {
		t.Fatal(err)
	}
	client = client.Clone() // as gRPC does
	last := ""
	for _, step := range []struct {
		name  string
		do    func()
		renew bool
	}{
		{"at first", func() {}, true},
		{"a new certificate", func() {
			if err := Issue(dir, "c1", nil, now); err != nil {
				t.Fatal(err)
			}
		}, true},
		{"half of the next pair", func() { copyFiles(t, Files(dir, "c1").Key, Files(next, "c1").Key) }, false},
		{"two authorities", func() { copyFiles(t, Files(dir, "c1").CA, old, Files(next, "c1").CA) }, false},
		{"the other half", func() { copyFiles(t, Files(dir, "c1").Cert, Files(next, "c1").Cert) }, true},
		{"the client's pair", func() {
			copyFiles(t, Files(dir, "w1").Key, Files(next, "w1").Key)
			copyFiles(t, Files(dir, "w1").Cert, Files(next, "w1").Cert)
		}, false},
		{"the next authority alone", func() { copyFiles(t, Files(dir, "c1").CA, Files(next, "c1").CA) }, false},
	} {
		step.do()
		serial, err := shake(t, server, client)
		if err != nil || (serial != last) != step.renew {
			t.Fatalf("%s: certificate %s after %s, %v", step.name, serial, last, err)
		}
		last = serial
	}
	former := certs(t, now, "w1")
	copyFiles(t, Files(former, "w1").CA, Files(next, "w1").CA)
	stranger, err := ClientCredentials(Files(former, "w1"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := shake(t, server, stranger); err == nil {
		t.Error("a certificate of a replaced authority was accepted")
	}
}

func TestEndIsAnnounced(t *testing.T) {
	now := time.Now()
	conf := Files(certs(t, now, "c1"), "c1")
	ends := conf.Ends()
	for left, want := range map[time.Duration]string{
		31 * 24 * time.Hour: "", 29*24*time.Hour + time.Minute: "ends in 29 days, on ", -time.Hour: "ended on ",
	} {
		if got := ExpiryWarning(ends, ends.Add(-left)); (want == "") != (got == "") || !strings.HasPrefix(got, want) {
			t.Errorf("%s before the end: %q, want %q", left, got, want)
		}
	}
	if got := ExpiryWarning(Config{}.Ends(), now); got != "" {
		t.Errorf("without a certificate: %q", got)
	}
	aged := Files(certs(t, now.Add(-leafLifetime+10*24*time.Hour), "c1"), "c1")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	said := ""
	aged.Announce(ctx, func(problem string) { said = problem; cancel() })
	if !strings.HasPrefix(said, "the certificate ends in ") {
		t.Errorf("the log says %q", said)
	}
}

// An operator who copies only the new certificate, and not its key, hears of it before the old one ends.
func TestHalfARenewalIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conf, next := Files(certs(t, time.Now(), "c1"), "c1"), Files(certs(t, time.Now(), "c1"), "c1")
		ctx, cancel := context.WithTimeout(t.Context(), 13*time.Hour)
		defer cancel()
		var said []string
		time.AfterFunc(time.Hour+checkInterval/2, func() { copyFiles(t, conf.Cert, next.Cert) })
		time.AfterFunc(2*time.Hour+checkInterval/2, func() { // between two looks
			if got := ExpiryWarning(conf.Ends(), time.Now()); got != "cannot be used" {
				t.Errorf("with half a pair, `lockstep nodes` says that the certificate %q", got)
			}
			copyFiles(t, conf.Key, next.Key)
		})
		conf.Announce(ctx, func(problem string) { said = append(said, problem) })
		if len(said) != 1 || !strings.Contains(said[0], "private key does not match") {
			t.Errorf("the log says %q, want one line about the key", said)
		}
		if ExpiryWarning(conf.Ends(), time.Now()) != "" {
			t.Error("the complete pair is not in order")
		}
	})
}

// Workers serve machines only; users call coordinators.
func TestUsersAreNoMachines(t *testing.T) {
	dir := certs(t, time.Now(), "w1")
	if err := IssueUser(dir, "ada", Admin, time.Now()); err != nil {
		t.Fatal(err)
	}
	server, err := ServerCredentials(Files(dir, "w1"), "0.0.0.0:0")
	if err != nil {
		t.Fatal(err)
	}
	user, err := ClientCredentials(Files(dir, "ada"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := shake(t, server, user); err == nil {
		t.Error("a worker let a user in")
	}
	asServer, err := ServerCredentials(Files(dir, "ada"), "0.0.0.0:0")
	if err != nil {
		t.Fatal(err)
	}
	machine, err := ClientCredentials(Files(dir, "w1"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := shake(t, asServer, machine); err == nil {
		t.Error("a user's certificate served as a worker's")
	}
}
