package e2e

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// tlsCluster has three coordinators, the workers w1 and w2, the administrator ada and the user ben.
type tlsCluster struct {
	*cluster
	certs, old      string // folders with the present certificates, and with copies of the first ones
	worker, metrics string // addresses of w1
}

func newTLSCluster(t *testing.T) tlsCluster {
	at := freeAddresses(t, 5)
	c := tlsCluster{&cluster{t: t, dir: t.TempDir(), addresses: at[:3], procs: map[string]*exec.Cmd{}}, t.TempDir(), t.TempDir(), at[3], at[4]}
	t.Cleanup(c.stop)
	lockstep(t, "certs", "--dir", c.certs, "c1", "c2", "c3", "w1", "w2")
	lockstep(t, "certs", "--dir", c.certs, "--role", "admin", "ada")
	lockstep(t, "certs", "--dir", c.certs, "--role", "submit", "ben")
	if err := os.CopyFS(c.old, os.DirFS(c.certs)); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		c.use(c.certs, fmt.Sprint("c", i+1))
		c.startCoordinator(i + 1)
	}
	c.use(c.certs, "w1")
	c.start("w1", program("worker"), nil, append(c.workerArgs("w1"), "--listen", c.worker, "--metrics-listen", c.metrics)...)
	c.use(c.certs, "w2")
	c.startWorker("w2")
	c.expect(c.certs, "ada", "", "cluster", "ready", "--workers", "2")
	return c
}

// use chooses the certificate of the processes that start next.
func (c tlsCluster) use(dir, name string) {
	files := secure.Files(dir, name)
	c.t.Setenv("LOCKSTEP_TLS_CA", files.CA)
	c.t.Setenv("LOCKSTEP_TLS_CERT", files.Cert)
	c.t.Setenv("LOCKSTEP_TLS_KEY", files.Key)
}

// expect runs a command, which must fail with the given text or, if that is empty, succeed.
func (c tlsCluster) expect(dir, name, failure string, args ...string) {
	c.t.Helper()
	c.use(dir, name)
	out, err := exec.CommandContext(c.context(), program("lockstep"), append(args, "-c", strings.Join(c.addresses, ","))...).CombinedOutput()
	if (err != nil) != (failure != "") || !strings.Contains(string(out), failure) {
		c.t.Fatalf("%s ran %v: %v, want the failure %q\n%s", name, args, err, failure, out)
	}
}

// browse opens one HTTPS connection. The function reports whether a request on it succeeds.
func (c tlsCluster) browse(dir, name, address string) func() bool {
	conf, err := secure.ClientTLS(secure.Files(dir, name))
	if err != nil {
		c.t.Fatal(err)
	}
	browser := conf()
	browser.NextProtos = []string{"http/1.1"}
	conn, err := tls.Dial("tcp", address, browser)
	if err != nil {
		return func() bool { return false }
	}
	c.t.Cleanup(func() { conn.Close() })
	return func() bool {
		_ = conn.SetDeadline(time.Now().Add(patience))
		fmt.Fprint(conn, "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err == nil {
			_, err = io.Copy(io.Discard, response.Body)
		}
		return err == nil && response.StatusCode == http.StatusOK
	}
}

// stream opens a gRPC stream. The function waits until the server has closed its connection.
func (c tlsCluster) stream(name, address string) (awaitClose func()) {
	options, err := secure.DialOptions(secure.Files(c.old, name))
	if err != nil {
		c.t.Fatal(err)
	}
	conn, err := grpc.NewClient(address, options...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	stream, err := health.NewHealthClient(conn).Watch(c.context(), &health.HealthCheckRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return func() {
		if _, err := stream.Recv(); status.Code(err) != codes.Unavailable {
			c.t.Fatalf("the stream of %s to %s: %v", name, address, err)
		}
	}
}

func TestRevoke(t *testing.T) {
	tier.From(t, tier.CI)
	c := newTLSCluster(t)
	c.expect(c.certs, "ben", "needs the role admin", "cluster", "revoke", "ada")
	c.expect(c.certs, "ada", "your own certificate", "cluster", "revoke", "ada")
	c.expect(c.certs, "ada", "coordinator c2 uses", "cluster", "revoke", "c2")
	c.expect(c.certs, "ada", "not to ben", "cluster", "revoke", "ben", "--keep-cert", filepath.Join(c.certs, "w1.pem"))

	// A user is demoted.
	var browsers []func() bool
	for _, address := range append([]string{c.metrics}, c.addresses...) {
		works := c.browse(c.old, "ben", address)
		if !works() {
			t.Fatalf("ben cannot use %s", address)
		}
		browsers = append(browsers, works)
	}
	awaitClose := c.stream("ben", c.addresses[0])
	lockstep(t, "certs", "--dir", c.certs, "--role", "view", "ben")
	c.expect(c.certs, "ada", "", "cluster", "revoke", "ben", "--keep-cert", filepath.Join(c.certs, "ben.pem"))
	awaitClose()
	for _, works := range browsers {
		c.until("an open HTTPS connection is refused", func() bool { return !works() })
	}
	c.expect(c.old, "ben", "revoked", "jobs")
	c.expect(c.certs, "ben", "", "jobs")

	// A worker is shut out, and returns with a new certificate. A coordinator gets one first.
	awaitClose = c.stream("w2", c.worker)
	c.expect(c.certs, "ada", "", "cluster", "revoke", "w2")
	awaitClose()
	c.until("w2 is refused a session", func() bool { return strings.Contains(readFile(t, filepath.Join(c.dir, "w2.log")), "bad certificate") })
	lockstep(t, "certs", "--dir", c.certs, "w2", "c2")
	c.expect(c.certs, "ada", "", "cluster", "revoke", "c2", "--keep-cert", filepath.Join(c.certs, "c2.pem"))
	c.expect(c.certs, "ada", "", "submit", jobFile, "--set", "steps=2", "--set", "workers.min=2", "--watch")

	// Revocations hold after a restart, even without a leader.
	for id := range c.procs {
		c.kill(id)
	}
	c.use(c.certs, "c1")
	c.startCoordinator(1)
	c.until("c1 serves", func() bool { return c.browse(c.certs, "ben", c.addresses[0])() })
	if c.browse(c.old, "ben", c.addresses[0])() {
		t.Error("the revoked certificate works after a restart")
	}
}
