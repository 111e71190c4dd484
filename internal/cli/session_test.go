package cli

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// coordinate runs a coordinator with these flags until the test ends.
func coordinate(t *testing.T, flags ...string) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address = l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	cmd := daemon.Coordinator(nn.Kinds{})
	// On macOS and Windows a private node writes its token to LOCKSTEP_HOME, which TestMain has made unusable.
	cmd.SetArgs(append([]string{"--private=false", "--id", "c1", "--listen", address, "--data-dir", t.TempDir(), "--log-level", "error"}, flags...))
	done := make(chan error, 1)
	go func() { done <- cmd.ExecuteContext(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	if i := slices.Index(flags, "--listen"); i >= 0 {
		address = flags[i+1]
	}
	// Commands look for a coordinator only briefly, and a busy machine may take longer to start one.
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
			return address
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// The error names the cause if the user has no certificates, the wrong ones, or needs none.
func TestTLSOnOneSide(t *testing.T) {
	certs := func(dir string) []string {
		if _, err := typed(t, "certs", "--dir", dir, "me"); err != nil {
			t.Fatal(err)
		}
		return []string{"--tls-ca", dir + "/ca.pem", "--tls-cert", dir + "/me.pem", "--tls-key", dir + "/me-key.pem"}
	}
	ours, others := certs(t.TempDir()), certs(t.TempDir())
	secured, plain := coordinate(t, ours...), coordinate(t)
	for _, c := range []struct {
		want, address string
		security      []string
	}{
		{"", secured, ours},
		{"does the cluster use TLS?", secured, nil},
		{"belong to this cluster", secured, others},
		{"the cluster does not use TLS", plain, ours},
	} {
		t.Run(c.want, func(t *testing.T) {
			t.Parallel() // each takes a few seconds
			_, err := typed(t, append([]string{"nodes", "--coordinators", c.address}, c.security...)...)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("error %v, want %q", err, c.want)
			}
		})
	}
}

// After the loss of a majority, the command says so instead of waiting in vain.
func TestNoMajority(t *testing.T) {
	t.Parallel() // takes a few seconds
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	l.Close()
	coordinate(t, "--listen", address, "--peers", "c1="+address+",c2=127.0.0.1:1,c3=127.0.0.1:2")
	began := time.Now()
	_, err = typed(t, "nodes", "-c", address)
	if err == nil || !strings.Contains(err.Error(), "a quorum of the 3 coordinators") || !strings.Contains(err.Error(), "start the coordinators") {
		t.Errorf("after %s: %v", time.Since(began), err)
	}
}

// One refusal does not keep a command from the other jobs, and it names the job.
func TestSeveralJobs(t *testing.T) {
	address := coordinate(t)
	file := filepath.Join("..", "..", "examples", "digits", "job.yaml")
	for range 2 {
		if _, err := typed(t, "submit", file, "-c", address); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := typed(t, "delete", "digits-1", "-c", address); err == nil || !strings.Contains(err.Error(), "digits-1 cannot be deleted while it is queued") {
		t.Errorf("deleting a job that has not ended: %v", err)
	}
	out, err := typed(t, "cancel", "digits-1", "digits-9", "digits-2", "-c", address)
	if out != "digits-1 is cancelled\ndigits-2 is cancelled\n" || err == nil || !strings.Contains(err.Error(), `"digits-9"`) {
		t.Errorf("cancel printed %q, %v", out, err)
	}
	if _, err := typed(t, "cluster", "remove", "c9", "-c", address); err == nil || strings.Contains(err.Error(), "lockstep jobs") {
		t.Errorf("removing an unknown coordinator: %v", err)
	}
}
