package disk

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// fakeCoordinators answer as their addresses say. One is "full" or "down", or it takes the files and
// then "commits" them, or is "outvoted" because another coordinator is full.
type fakeCoordinators struct {
	addresses []string
	files     string // the address of the server that takes the files of all
}

func (f fakeCoordinators) Coordinators() []string { return f.addresses }
func (fakeCoordinators) Online() bool             { return true }

func (f fakeCoordinators) Dial(to *pb.Member) (*grpc.ClientConn, error) {
	answer := func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		switch {
		case to.Address == "down":
			return status.Error(codes.Unavailable, "no answer")
		case to.Address == "full", to.Address == "outvoted" && method == pb.Storage_Commit_FullMethodName:
			return status.Error(codes.ResourceExhausted, "no room")
		case method == pb.Storage_Commit_FullMethodName:
			return nil
		}
		return invoke(ctx, method, request, reply, conn, options...)
	}
	return grpc.NewClient(f.files, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(answer))
}

func TestStoreIsFullOnlyIfNoQuorumCanHaveRoom(t *testing.T) {
	store, storeErr := blobstore.NewStore(t.TempDir(), 0, nil)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(storeErr, err); err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterFilesServer(server, &blobstore.Server{Store: store, Accepts: true})
	go func() { _ = server.Serve(listener) }() // until Stop
	defer server.Stop()

	for addresses, want := range map[string]string{
		"full": "full", "down full": "full", "down full full": "full", "outvoted full full": "full",
		"down": "failed", "full down down": "failed", "full outvoted down": "failed",
		"full commits down": "stored",
	} {
		d := &Disk{coordinators: coordinators{fakeCoordinators{strings.Fields(addresses), listener.Addr().String()}}}
		err := d.SaveOptimizer("a-1", nil)(t.Context())

		got := "stored"
		if errors.Is(err, blobstore.ErrFull) {
			got = "full"
		} else if err != nil {
			got = "failed"
		}
		if got != want {
			t.Errorf("%s: got %s, want %s: %v", addresses, got, want, err)
		}
	}
}
