package daemon

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	"github.com/lockstep-ml/lockstep/pkg/worker"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// nodes are a coordinator, with workers as the test starts them. All end with the test.
type nodes struct {
	*client.Client
	t       *testing.T
	dir     string // of the nodes and of the data
	address string // of the coordinator
}

func newNodes(t *testing.T) *nodes {
	t.Helper()
	return newNodesWith(t, coordinator.Config{}, client.Security{})
}

// newNodesWith is newNodes with further settings of the coordinator, and the certificate of the client.
func newNodesWith(t *testing.T, conf coordinator.Config, security client.Security) *nodes {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &nodes{t: t, dir: t.TempDir(), address: l.Addr().String()}
	if err := os.WriteFile(filepath.Join(c.dir, "t.csv"), []byte("x,y\n"+strings.Repeat("1,2\n2,4\n3,6\n", 800)), 0o600); err != nil {
		t.Fatal(err)
	}
	conf.ID, conf.Listener, conf.HTTPHosts, conf.DataDir = "c1", l, []string{"alias.test"}, filepath.Join(c.dir, "c1")
	c.run(func(ctx context.Context) error { return coordinator.Run(ctx, conf) })
	if c.Client, err = client.New(client.Config{Coordinators: []string{c.address}, Security: security}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// worker starts a worker with one thread. conf has its id and what else differs from the others.
func (c *nodes) worker(conf worker.Config) (stop func()) {
	conf.Coordinators, conf.Listen, conf.Threads = []string{c.address}, "127.0.0.1:0", 1
	conf.DataDir = filepath.Join(c.dir, conf.ID)
	return c.run(func(ctx context.Context) error { return worker.Run(ctx, conf) })
}

// run runs a node until stop is called, or until the test ends.
func (c *nodes) run(node func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- node(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			c.t.Error(err)
		}
	})
	c.t.Cleanup(stop)
	return stop
}

// doubles is a job that two workers train until the test ends, unless it has fewer epochs.
const doubles = `name: doubles
data: {format: csv, train: t.csv, target: y}
model: [{dense: 64}, relu, {dense: 64}, relu, {dense: 1}]
loss: mse
optimizer: adam
epochs: 1000000
global_batch: 2400
lanes: 2
workers: {min: 2, max: 2}
`

// submit queues the job and returns its id.
func (c *nodes) submit(overrides ...string) string {
	c.t.Helper()
	made, err := c.Submit(c.t.Context(), &pb.SubmitRequest{JobYaml: []byte(doubles), FileName: "job.yaml", DataRoot: c.dir, Overrides: overrides})
	if err != nil {
		c.t.Fatal(err)
	}
	return made.JobId
}
