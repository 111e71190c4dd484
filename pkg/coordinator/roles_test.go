package coordinator

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/mux"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Users may do what their certificate says, and nobody but machines can act as one.
func TestRoles(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	err := errors.Join(secure.GenerateCA(dir, now), secure.Issue(dir, "c1", nil, now), secure.IssueUser(dir, "eve", secure.View, now),
		secure.IssueUser(dir, "sue", secure.Submit, now), secure.IssueUser(dir, "ada", secure.Admin, now))
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- Run(ctx, Config{ID: "c1", DataDir: filepath.Join(dir, "data"), Listener: l, Security: secure.Files(dir, "c1"), ElectionTimeout: 200 * time.Millisecond, noSync: true})
	}()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	calls := []func(context.Context, *grpc.ClientConn) error{ // in the order of the roles that they need
		func(ctx context.Context, c *grpc.ClientConn) error {
			_, err := pb.NewJobsClient(c).List(ctx, &pb.ListRequest{}, grpc.WaitForReady(true))
			if _, also := pb.NewHistoryClient(c).Trace(ctx, &pb.TraceRequest{JobId: "none"}); status.Code(also) != codes.NotFound {
				return also
			}
			return err
		},
		func(ctx context.Context, c *grpc.ClientConn) error {
			_, err := pb.NewJobsClient(c).Cancel(ctx, &pb.CancelRequest{JobId: "none"})
			if _, also := pb.NewHistoryClient(c).Delete(ctx, &pb.DeleteRequest{JobId: "none"}); status.Code(also) != status.Code(err) {
				return also
			}
			return err
		},
		func(ctx context.Context, c *grpc.ClientConn) error {
			stream, err := pb.NewGroupClient(c).Backup(ctx, &pb.BackupRequest{})
			if err == nil {
				_, err = stream.Recv()
			}
			if _, also := pb.NewNodeLogsClient(c).NodeLog(ctx, &pb.NodeLogRequest{NodeId: "c1"}); status.Code(also) != status.Code(err) {
				return also
			}
			return err
		},
		func(ctx context.Context, c *grpc.ClientConn) error {
			stream, err := pb.NewSessionsClient(c).Connect(ctx)
			if err == nil {
				_ = stream.CloseSend()
				_, err = stream.Recv()
			}
			return err
		},
	}
	for may, name := range []string{"eve", "sue", "ada", "c1"} {
		files := secure.Files(dir, name)
		options, err := secure.DialOptions(files)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := grpc.NewClient(l.Addr().String(), options...)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ask, stop := context.WithTimeout(ctx, patient)
		defer stop()
		for i, call := range calls {
			err := call(ask, conn)
			if refused := status.Code(err) == codes.PermissionDenied; refused != (i > may) || status.Code(err) == codes.Unavailable {
				t.Errorf("%s, call %d: %v", name, i, err)
			}
		}
		conf, err := secure.ClientTLS(files)
		if err != nil {
			t.Fatal(err)
		}
		if err := dialAsCoordinator(l.Addr().String(), conf()); (err == nil) != (name == "c1") {
			t.Errorf("%s as a coordinator: %v", name, err)
		}
		browse := http.Client{Transport: &http.Transport{TLSClientConfig: conf()}}
		answer, err := browse.Post("https://"+l.Addr().String()+"/api/nothing", "text/plain", strings.NewReader(""))
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		browse.CloseIdleConnections()
		if refused := answer.StatusCode == http.StatusForbidden; refused != (name == "eve") {
			t.Errorf("%s on the web UI: %s", name, answer.Status)
		}
	}
}

// The log names the user, also if another coordinator forwarded the call; users cannot borrow a name.
func TestUserOfForwardedCall(t *testing.T) {
	for _, c := range []struct {
		who  auth.Caller
		want string
	}{
		{auth.Caller{Role: secure.Machine, Name: "c2"}, "sue"}, {auth.Caller{Role: secure.Admin, Name: "eve"}, "eve"}, {auth.Caller{Role: secure.Submit, Name: "eve"}, "eve"},
	} {
		ctx := peer.NewContext(metadata.NewIncomingContext(t.Context(), metadata.Pairs(auth.UserKey, "sue")), &peer.Peer{AuthInfo: c.who})
		if got := auth.UserOf(ctx).Name; got != c.want {
			t.Errorf("%v: %q, want %q", c.who, got, c.want)
		}
		sent, _ := metadata.FromOutgoingContext(outgoing(ctx))
		if got := sent.Get(auth.UserKey); len(got) != 1 || got[0] != c.want {
			t.Errorf("%v: forwarded as %q", c.who, got)
		}
	}
}

// dialAsCoordinator returns an error unless the node accepts a Raft connection from c1, its own name.
func dialAsCoordinator(address string, conf *tls.Config) error {
	conn, err := tls.Dial("tcp", address, conf)
	if err != nil {
		return err
	}
	defer conn.Close()
	name := raftnode.PeerName("c1", address, buildinfo.LogVersion)
	if _, err := conn.Write(append([]byte{mux.RaftMagic, byte(len(name))}, name...)); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := conn.Read(answer[:]); err != nil || answer[0] != mux.RaftMagic {
		return fmt.Errorf("answer %q, %v", answer, err)
	}
	return nil
}
