package client

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// runningJob serves the unfinished model of a job that advances by a number of steps between two downloads. The first
// download breaks off halfway.
type runningJob struct {
	pb.UnimplementedJobsServer
	advance int64
	calls   atomic.Int64
}

func (j *runningJob) Download(_ *pb.DownloadRequest, stream pb.Jobs_DownloadServer) error {
	earlier := j.calls.Add(1) - 1
	step := 1 + earlier*j.advance
	model := fmt.Appendf(nil, "model %d", step)
	err := stream.Send(&pb.DownloadResponse{Data: model[:3], TotalBytes: int64(len(model)), Sha256: fmt.Sprintf("%x", sha256.Sum256(model)), UnfinishedAt: step})
	if err != nil || earlier == 0 {
		return status.Error(codes.Unavailable, "the worker is lost")
	}
	return stream.Send(&pb.DownloadResponse{Data: model[3:]})
}

func TestInterruptedDownloadOfAnUnfinishedModel(t *testing.T) {
	for _, advance := range []int64{0, 1} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer()
		pb.RegisterJobsServer(server, &runningJob{advance: advance})
		grpc_health_v1.RegisterHealthServer(server, health.NewServer())
		go func() { _ = server.Serve(l) }() // Serve returns after Stop.
		t.Cleanup(server.Stop)
		c, err := New(Config{Coordinators: []string{l.Addr().String()}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })

		var got bytes.Buffer
		step, err := c.DownloadUnfinished(testContext(t), "a-1", &got)
		if advance == 0 && (err != nil || step != 1 || got.String() != "model 1") {
			t.Errorf("the same checkpoint gave %q at step %d, %v", &got, step, err)
		}
		if advance > 0 && (err == nil || !strings.Contains(err.Error(), "checkpoint has changed")) {
			t.Errorf("a newer checkpoint gave %q, %v", &got, err)
		}
	}
}
