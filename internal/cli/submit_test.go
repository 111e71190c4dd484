package cli

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// startCoordinator runs a coordinator until the test ends, and returns its address.
func startCoordinator(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	conf, ended := coordinator.Config{ID: "c1", Listener: l, DataDir: t.TempDir()}, make(chan error, 1)
	go func() { ended <- coordinator.Run(t.Context(), conf) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// localCoordinator returns a client of a new coordinator. onDial is called before it connects.
func localCoordinator(t *testing.T, onDial dialHook) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Coordinators: []string{startCoordinator(t)}, Security: client.Security{Dialer: onDial}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

type dialHook func()

func (h dialHook) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	h()
	return new(net.Dialer).DialContext(ctx, network, address)
}

// The file changes after the client has read it, so the coordinator sees other bytes at its path.
func TestOtherFileAtTheSamePath(t *testing.T) {
	const mine, other = "x,y\n1,2\n3,4\n", "x,y\n1,2\n3,5\n"
	const text = "{name: t, data: {format: csv, train: t.csv, target: y}, model: [dense: 1], loss: mse, optimizer: sgd, epochs: 1, global_batch: 8}"
	for name, c := range map[string]struct {
		send             runner.Upload
		theirs           string
		uploaded, warned bool
	}{"same": {"auto", mine, false, false}, "other": {"auto", other, true, false}, "never": {"never", other, false, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			write := func(content string) {
				if err := os.WriteFile(filepath.Join(dir, "t.csv"), []byte(content), 0o600); err != nil {
					t.Error(err)
				}
			}
			write(mine)
			spec, err := job.Decode("job.yaml", []byte(text), nil)
			if err != nil {
				t.Fatal(err)
			}
			var out strings.Builder
			r := &pb.SubmitRequest{JobYaml: []byte(text), DataRoot: dir}
			_, err = c.send.Submit(t.Context(), localCoordinator(t, func() { write(c.theirs) }), spec, r, &out)
			if err != nil || blobstore.IsID(r.DataRoot) != c.uploaded || strings.Contains(out.String(), "t.csv has different content") != c.warned {
				t.Errorf("data root %s, output %q, %v", r.DataRoot, &out, err)
			}
		})
	}
}
