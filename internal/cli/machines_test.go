package cli

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const machinesJob = "../../examples/digits/job.yaml"

func TestAllMachines(t *testing.T) {
	on := runner.Target{Log: io.Discard, Local: localcluster.Config{InProcess: true, Coordinators: 1, Workers: 2, Threads: 1}}
	err := on.With(t.Context(), func(_ context.Context, c *runner.Conn) error {
		t.Run("plans", func(t *testing.T) { testAllMachines(t, c.Client, c.Local) })
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func testAllMachines(t *testing.T, c *client.Client, cluster *localcluster.Cluster) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	tls := cluster.Security()
	onCluster := func(args ...string) string {
		out, err := typed(t, append(args, machinesJob, "-c", cluster.Coordinators()[0], "--tls-ca", tls.CA, "--tls-cert", tls.Cert, "--tls-key", tls.Key)...)
		check(err)
		return out
	}

	// The web UI and Python's Client leave "all" to the leader.
	text, err := os.ReadFile(machinesJob)
	check(err)
	root, err := filepath.Abs(filepath.Dir(machinesJob))
	check(err)
	request := &pb.SubmitRequest{JobYaml: append(text, "scale: {machines: all}\n"...), DataRoot: root, Overrides: []string{"epochs=1"}, RequestId: "once"}
	first, err := c.Submit(t.Context(), request)
	check(err)
	set := regexp.MustCompile(`--set '(scale=\{machines: 2, .*cores: 1\})'`).FindStringSubmatch(strings.Join(first.Notes, "\n"))
	if set == nil {
		t.Fatalf("no scale in %q", first.Notes)
	}

	anywhere, err := typed(t, "validate", machinesJob, "--resolved", "--set", set[1])
	check(err)
	if got := onCluster("validate", "--resolved", "--machines", "all"); got != anywhere {
		t.Errorf("all machines give\n%s\nbut %s gives\n%s", got, set[1], anywhere)
	}
	for machines, differs := range map[string]bool{"2": true, "all": false} {
		if out := onCluster("submit", "--set", "epochs=1", "--machines", machines); strings.Contains(out, "but the job may use 2 workers with 1 core") != differs {
			t.Errorf("--machines %s: %s", machines, out)
		}
	}

	nodes, err := c.Nodes(t.Context())
	check(err)
	check(c.Drain(t.Context(), nodes.Workers[0].Id))
	if again, err := c.Submit(t.Context(), request); err != nil || again.JobId != first.JobId {
		t.Errorf("a retry with fewer workers gives %v: %v", again, err)
	}

	// The leader probes no links within one machine, so ask a worker directly.
	creds, err := secure.ClientCredentials(tls.ToWorkers())
	check(err)
	conn, err := grpc.NewClient(nodes.Workers[0].Address, grpc.WithTransportCredentials(creds))
	check(err)
	defer conn.Close()
	to := &pb.Member{WorkerId: nodes.Workers[1].Id, Address: nodes.Workers[1].Address}
	link, err := pb.NewLinkMeterClient(conn).Measure(t.Context(), &pb.MeasureLinkRequest{To: to, Rate: true})
	if err != nil || link.BitsPerSecond <= 0 || link.LatencyNanos <= 0 {
		t.Errorf("the link between the workers is %v: %v", link, err)
	}
}

func TestAllMachinesNeedANewCluster(t *testing.T) {
	if _, err := typed(t, "train", machinesJob, "--machines", "all"); err == nil || !strings.Contains(err.Error(), "on a running cluster") {
		t.Errorf("train: %v", err)
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	old := grpc.NewServer()
	pb.RegisterJobsServer(old, &fileless{})
	go func() { _ = old.Serve(listener) }() // until Stop
	defer old.Stop()
	if _, err := typed(t, "submit", machinesJob, "--machines", "all", "-c", listener.Addr().String()); err == nil || !strings.Contains(err.Error(), "upgrade all coordinators") {
		t.Errorf("a coordinator without the service: %v", err)
	}
}

func TestValidateAsksOnlyAClusterOnTheCommandLine(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Bool
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
		asked.Store(true)
		return status.Error(codes.Unimplemented, "unknown service")
	}))
	go func() { _ = server.Serve(listener) }() // until Stop
	defer server.Stop()

	t.Setenv("LOCKSTEP_COORDINATORS", listener.Addr().String())
	if _, err := typed(t, "validate", machinesJob); err != nil || asked.Load() {
		t.Errorf("with the variable: asked %t: %v", asked.Load(), err)
	}
	if _, err := typed(t, "validate", machinesJob, "-c", listener.Addr().String()); err != nil || !asked.Load() {
		t.Errorf("with the flag: asked %t: %v", asked.Load(), err)
	}
}
