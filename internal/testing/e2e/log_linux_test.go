package e2e

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// unreadPipe returns the writing end of a pipe that is closed, or else full.
func unreadPipe(t *testing.T, closed bool) *os.File {
	r, w, err := os.Pipe()
	noError(t, err)
	t.Cleanup(func() {
		r.Close()
		w.Close()
	})
	if closed {
		noError(t, r.Close())
		return w
	}

	size, err := unix.FcntlInt(w.Fd(), unix.F_GETPIPE_SZ, 0)
	noError(t, err)
	_, err = w.Write(make([]byte, size))
	noError(t, err)
	return w
}

// awaitMetric waits until the metrics at an address match a pattern.
func awaitMetric(ctx context.Context, t *testing.T, address, pattern string) {
	t.Helper()
	want := regexp.MustCompile(pattern)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	noError(t, err)
	request.Close = true

	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			continue
		}
		text, _ := io.ReadAll(answer.Body) // the loop asks again
		answer.Body.Close()
		if want.Match(text) {
			return
		}
	}
	t.Fatalf("%s does not serve %s", address, pattern)
}

func TestDaemonsOutliveTheirLog(t *testing.T) {
	tier.From(t, tier.CI)
	t.Run("full", func(t *testing.T) { testUnreadLog(t, unreadPipe(t, false), "lockstep_log_dropped_lines_total 0") })
	t.Run("closed", func(t *testing.T) { testUnreadLog(t, unreadPipe(t, true), "lockstep_log_dropped_lines_total [1-9]") })
}

func testUnreadLog(t *testing.T, log *os.File, dropped string) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	start := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program("lockstep"), args...)
		cmd.Stdout, cmd.Stderr = log, log
		noError(t, cmd.Start())
		return cmd
	}

	at := freeAddresses(t, 3)
	coordinator := start("coordinator", "--listen", at[0], "--data-dir", t.TempDir(), "--worker-ttl", "1m")
	worker := start("worker", "--coordinators", at[0], "--listen", "127.0.0.1:0", "--metrics-listen", at[1], "--data-dir", t.TempDir(), "--threads", "1")
	awaitMetric(ctx, t, at[0], dropped)
	awaitMetric(ctx, t, at[1], dropped)

	model := filepath.Join(t.TempDir(), "model.safetensors")
	submit := exec.CommandContext(ctx, program("lockstep"), "submit", pointsJob(t, 8), "--coordinators", at[0], "--out", model)
	if out, err := submit.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	server := start("serve", model, "--listen", at[2])
	awaitMetric(ctx, t, at[2], dropped)

	for _, args := range [][]string{{"up", "--no-such-flag"}, {"join", "--no-such-flag"}} {
		cmd := start(args...)
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 2 {
			t.Errorf("%s: %v", args, err)
		}
	}
	for _, cmd := range []*exec.Cmd{server, worker, coordinator} {
		noError(t, cmd.Process.Signal(syscall.SIGTERM))
		noError(t, cmd.Wait())
	}
}

// expiringCertificate returns the flags for a self-signed certificate that ends in an hour.
func expiringCertificate(t *testing.T) []string {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	noError(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	noError(t, err)

	file := func(kind string, der []byte) string {
		path := filepath.Join(t.TempDir(), "me.pem")
		noError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
		return path
	}
	return []string{"--tls-ca", file("CERTIFICATE", cert), "--tls-cert", file("CERTIFICATE", cert), "--tls-key", file("PRIVATE KEY", private)}
}

// The client that downloads the model of a job has warnings of its own.
func TestServeOfAJobDoesNotWaitForItsLog(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	args := append([]string{"serve", "net-1", "--coordinators", freeAddresses(t, 1)[0]}, expiringCertificate(t)...)

	blocked := exec.CommandContext(ctx, program("lockstep"), args...)
	blocked.Stderr = unreadPipe(t, false)
	noError(t, blocked.Start())

	out, err := exec.CommandContext(ctx, program("lockstep"), args...).CombinedOutput()
	if !strings.Contains(string(out), "warning: your certificate") {
		t.Errorf("no warning: %v\n%s", err, out)
	}

	err = blocked.Wait()
	if blocked.ProcessState.ExitCode() < 1 {
		t.Errorf("serve has not ended by itself: %v", err)
	}
}
