package worker

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestJobCannotReadTheDataDirectory(t *testing.T) {
	w, a := newWorker(t), realAssignment(t)
	w.config.DataDir = a.DataRoot
	if _, err := w.prepare(t.Context(), a); err == nil || !strings.Contains(err.Error(), "are private") {
		t.Error(err)
	}
}

// A coordinator that is powered off delays the start of a job by seconds only.
func TestSilentSourceIsSkippedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		d := &dialer{options: []grpc.DialOption{silent, grpc.WithTransportCredentials(insecure.NewCredentials())}}
		conn, err := d.Dial(&pb.Member{Address: "passthrough:c1"})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		began := time.Now()
		err = blobstore.Source{Conn: conn}.Read(t.Context(), blobstore.File{}, func(io.Reader) error { return nil })
		if took := time.Since(began); err == nil || took > welcomeTimeout {
			t.Errorf("got %v after %s", err, took)
		}
	})
}
