package coordinator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
)

// congested returns a connection to a server that completes the handshake of HTTP/2, and then reads nothing.
func congested(context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		_ = far.SetReadDeadline(time.Now().Add(time.Second))
		go http2.NewFramer(far, nil).WriteSettings()
		_, _ = io.Copy(io.Discard, far)
	}()
	return near, nil
}

// gRPC waits 5 s to close a congested connection. These waits must not add up, or block other callers.
func TestPoolClosesCongestedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newConnPool([]grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())})
		for i := range 10 {
			conn, err := p.getTunnel(fmt.Sprint("w", i), "10.0.0.1:7500", congested)
			if err != nil {
				t.Fatal(err)
			}
			conn.Connect()
		}
		time.Sleep(2 * time.Second)
		time.AfterFunc(time.Second, func() {
			if _, err := p.get("10.0.0.2:7500"); !errors.Is(err, raftnode.ErrStopping) {
				t.Errorf("a call while the pool closes: %v", err)
			}
		})
		began := time.Now()
		p.close()
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("closing took %s", took)
		}
	})
}
