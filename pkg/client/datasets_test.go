package client

import (
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// storing returns a client of a coordinator that keeps at most limit bytes. Its first forgets
// transfers fail as if another user had begun the same file anew. Each function of more registers another service.
func storing(t *testing.T, limit int64, forgets int, more ...func(*grpc.Server)) (c *Client, address string) {
	t.Helper()
	store, err := blobstore.NewStore(filepath.Join(t.TempDir(), "sent"), limit, nil)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterFilesServer(server, &forgetful{&blobstore.Server{Store: store, Accepts: true}, forgets})
	for _, register := range more {
		register(server)
	}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	if c, err = New(Config{Coordinators: []string{l.Addr().String()}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		err := c.Close()
		server.Stop()
		if err := errors.Join(err, <-ended); err != nil {
			t.Error(err)
		}
	})
	return c, l.Addr().String()
}

type forgetful struct {
	*blobstore.Server
	times int
}

func (f *forgetful) Send(stream pb.Files_SendServer) error {
	if f.times--; f.times >= 0 {
		return status.Error(codes.OutOfRange, "earlier parts of the file are missing")
	}
	return f.Server.Send(stream)
}

// Users read which coordinator has no room, without the words of gRPC.
func TestAddDataWithoutRoom(t *testing.T) {
	c, address := storing(t, 10, 0)
	_, err := c.AddData(t.Context(), "a", map[string]string{"x": "datasets_test.go"}, nil)
	var refusal *Error
	if !errors.As(err, &refusal) || refusal.Code != codes.ResourceExhausted ||
		!strings.HasPrefix(refusal.Message, "coordinator at "+address+": not enough storage space") {
		t.Errorf("%v", err)
	}
}

// A transfer continues after another one has disturbed it, but not for ever. The client makes one round of attempts,
// checks the disk space again, and makes a second round.
func TestSendAgain(t *testing.T) {
	const attempts = 2 * (1 + maxResends)
	c, _ := storing(t, 0, attempts-1)
	if _, err := c.SendData(t.Context(), ".", []string{"datasets_test.go"}, nil); err != nil {
		t.Error(err)
	}
	c, _ = storing(t, 0, attempts)
	var refusal *Error
	if _, err := c.SendData(t.Context(), ".", []string{"datasets_test.go"}, nil); !errors.As(err, &refusal) || refusal.Code != codes.OutOfRange {
		t.Errorf("disturbed again and again: %v", err)
	}
}
