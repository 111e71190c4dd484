package runlog

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const weights = "the weights"

// oneModel is a coordinator that counts the downloads of its model.
type oneModel struct {
	pb.UnimplementedJobsServer
	downloads atomic.Int32
}

func (*oneModel) Get(context.Context, *pb.GetRequest) (*pb.GetResponse, error) {
	return &pb.GetResponse{Job: &pb.Job{WeightsSha256: fmt.Sprintf("%x", sha256.Sum256([]byte(weights)))}}, nil
}

func (m *oneModel) Download(_ *pb.DownloadRequest, stream pb.Jobs_DownloadServer) error {
	m.downloads.Add(1)
	return stream.Send(&pb.DownloadResponse{Data: []byte(weights), TotalBytes: int64(len(weights))})
}

func (m *oneModel) connect(t *testing.T) *client.Client {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterJobsServer(server, m)
	go func() { _ = server.Serve(l) }() // until Stop
	t.Cleanup(server.Stop)
	c, err := client.New(client.Config{Coordinators: []string{l.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// The run gets a copy of its own from a single download, and also if the user's file cannot be written.
func TestModelIsDownloadedOnce(t *testing.T) {
	for _, c := range []struct {
		out   string
		fails bool
	}{{filepath.Join(t.TempDir(), "m.safetensors"), false}, {t.TempDir(), true}} {
		var warnings strings.Builder
		coordinator, k := &oneModel{}, Folder(t.TempDir()).Keep("job", "", nil, &warnings)
		kept, err := k.Download(t.Context(), coordinator.connect(t), "job-1", c.out)
		defer k.End(t.Context(), nil, nil, kept)
		if n := coordinator.downloads.Load(); (err != nil) != c.fails || n != 1 || warnings.Len() > 0 {
			t.Errorf("%s: %d downloads, error %v, warnings %q", c.out, n, err, &warnings)
		}
		if !c.fails {
			got, _ := os.ReadFile(c.out)
			if err := os.WriteFile(c.out, nil, 0o600); err != nil || string(got) != weights {
				t.Errorf("the model is %q; overwriting it: %v", got, err)
			}
		}
		if got, err := os.ReadFile(kept); string(got) != weights {
			t.Errorf("%s: the run's copy is %q: %v", c.out, got, err)
		}
	}
}
