package secure

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// ask asks a health server for its status, without retries.
func ask(t *testing.T, address string, c Config) error {
	t.Helper()
	dial, err := DialOptions(c)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(address, dial...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	return err
}

// serve runs a health server on this machine and returns its port.
func serve(t *testing.T) string {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	healthpb.RegisterHealthServer(s, health.NewServer())
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(lis) }()
	t.Cleanup(func() { s.Stop(); <-done })
	_, port, _ := net.SplitHostPort(lis.Addr().String())
	return port
}

// Machines call each other directly although HTTPS_PROXY is set, unless they are told otherwise.
// Go reads the variable once, so the test needs a process of its own.
func TestProxyOnlyOnRequest(t *testing.T) {
	const own = "LOCKSTEP_TEST_PROXY"
	if os.Getenv(own) == "" {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestProxyOnlyOnRequest$", "-test.v")
		cmd.Env = append(os.Environ(), own+"=1", "HTTPS_PROXY=http://127.0.0.1:1", "NO_PROXY=", "no_proxy=")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "PASS: TestProxyOnlyOnRequest") {
			t.Errorf("%v:\n%s", err, out)
		}
		return
	}
	address := "0.0.0.0:" + serve(t) // reaches this machine, and does not count as loopback, which needs no proxy
	if err := ask(t, address, Config{}); err != nil {
		t.Errorf("directly: %v", err)
	}
	if err := ask(t, address, Config{Proxy: true}); err == nil || !strings.Contains(err.Error(), "127.0.0.1:1") {
		t.Errorf("through a proxy that does not exist: %v", err)
	}
}

// A name that this machine knows needs no DNS server.
func TestNameWithoutDNS(t *testing.T) {
	var asked atomic.Int32
	normal := net.DefaultResolver
	defer func() { net.DefaultResolver = normal }()
	inHostsFile := runtime.GOOS != "windows" // where only the system's resolver knows localhost
	net.DefaultResolver = &net.Resolver{PreferGo: inHostsFile, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		asked.Add(1)
		<-ctx.Done()
		return nil, errors.New("the DNS server does not answer")
	}}
	if err := ask(t, "localhost:"+serve(t), Config{}); err != nil || asked.Load() > 0 {
		t.Errorf("%v after %d questions to the DNS server", err, asked.Load())
	}
}
