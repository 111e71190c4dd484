package coordinator

import (
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestOnlyTheOwnerFeeds(t *testing.T) { synctest.Test(t, testOnlyTheOwnerFeeds) }

func testOnlyTheOwnerFeeds(t *testing.T) {
	g, dir := newTLSGroup(t, map[string]secure.Role{"sue": secure.Submit, "ben": secure.Submit, "eve": secure.View})
	c := g.nodes[g.leader()].c
	op := &cluster.Submit{Name: "fed", Owner: "sue", Fed: true, Lanes: 1, MinWorkers: 1, MaxWorkers: 1}
	if err := c.canQueue(g.ctx(), op); err != nil {
		t.Fatal(err)
	}
	id, err := c.propose(op)
	if err != nil {
		t.Fatal(err)
	}

	outsider := peer.NewContext(g.ctx(), &peer.Peer{AuthInfo: auth.Caller{Role: secure.Worker, Name: "w9"}})
	if _, _, err := (callGate{&jobs{c: c}}).OfWorker(outsider, id); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("a worker that does not train the job: %v", err)
	}

	const denied = codes.PermissionDenied
	for user, want := range map[string][3]codes.Code{
		"sue": {codes.OK, codes.InvalidArgument, denied}, // her shard is empty
		"ben": {denied, denied, denied},
		"eve": {denied, denied, denied},
	} {
		client := pb.NewFeedClient(g.as(dir, user, g.follower()))
		_, polled := client.Poll(g.ctx(), &pb.PollFeedRequest{JobId: id})

		upload, appended := client.Append(g.ctx())
		if appended == nil {
			_ = upload.Send(&pb.AppendBatchesRequest{JobId: id}) // the status follows
			_, appended = upload.CloseAndRecv()
		}

		download, read := client.Read(g.ctx(), &pb.ReadBatchRequest{JobKey: id})
		if read == nil {
			_, read = download.Recv()
		}

		if got := [3]codes.Code{status.Code(polled), status.Code(appended), status.Code(read)}; got != want {
			t.Errorf("%s: %v, want %v", user, got, want)
		}
	}
}
