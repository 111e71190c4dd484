package client

import (
	"context"
	"slices"
	"sync"
	"testing"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// roomChecker accepts every upload, and records the estimates that it gets.
type roomChecker struct {
	pb.UnimplementedUploadsServer
	ample bool

	mu        sync.Mutex
	estimates []int64
}

func (c *roomChecker) CheckRoom(_ context.Context, r *pb.SubmitRequest) (*pb.CheckRoomResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.estimates = append(c.estimates, r.TableBytes)
	return &pb.CheckRoomResponse{Ample: c.ample}, nil
}

func TestTableIsCountedOnlyIfItMatters(t *testing.T) {
	const estimate = 7
	for name, c := range map[string]struct {
		ample bool
		files int
		want  []int64
	}{
		"ample room":  {true, 1, []int64{0}},
		"scarce room": {false, 1, []int64{0, estimate}},
		"many files":  {true, blobstore.MaxAnnounced, []int64{estimate}}, // a check without it could delete files before a refusal
	} {
		t.Run(name, func(t *testing.T) {
			checker := &roomChecker{ample: c.ample}
			client, _ := storing(t, 0, 0, func(s *grpc.Server) { pb.RegisterUploadsServer(s, checker) })
			upload, err := blobstore.PackPlaced(t.Context(), ".", []string{"room_test.go"}, nil, func(_, _ int64) {})
			if err != nil {
				t.Fatal(err)
			}
			upload.Files, upload.Bytes = c.files, minChecked

			counted := false
			ctx := blobstore.WithJob(t.Context(), &pb.SubmitRequest{}, func() int64 {
				counted = true
				return estimate
			})
			if err := client.checkRoom(ctx, upload, client.patience); err != nil {
				t.Fatal(err)
			}

			checker.mu.Lock()
			defer checker.mu.Unlock()
			if !slices.Equal(checker.estimates, c.want) || counted != slices.Contains(c.want, estimate) {
				t.Errorf("sent %v, and counted = %v; want %v", checker.estimates, counted, c.want)
			}
		})
	}
}
