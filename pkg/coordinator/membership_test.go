package coordinator

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// joining starts a coordinator that waits to join the group.
func (g *group) joining(id string) {
	g.t.Helper()
	l := g.listen("")
	g.peers = cloneWith(g.peers, id, l.Addr().String())
	g.dirs[id] = filepath.Join(g.t.TempDir(), id)
	g.join = true
	g.start(id, l)
	g.join = false
}

func cloneWith(m map[string]string, key, value string) map[string]string {
	out := map[string]string{key: value}
	for k, v := range m {
		out[k] = v
	}
	return out
}

// admin returns clients for the services of a node.
func (g *group) admin(id string) (pb.GroupClient, pb.JobsClient) {
	g.t.Helper()
	conn := g.dial(id)
	return pb.NewGroupClient(conn), pb.NewJobsClient(conn)
}

// A group can be renewed member by member without losing a job. Nodes that restart with the
// --peers of the beginning still find the present members.
func TestMembersChange(t *testing.T) { synctest.Test(t, testMembersChange) }

func testMembersChange(t *testing.T) {
	g := newGroup(t, 3)
	first := g.follower()
	group, jobs := g.admin(first)
	ctx, cancel := context.WithTimeout(t.Context(), 2*patient)
	defer cancel()
	if _, err := jobs.Submit(ctx, &pb.SubmitRequest{JobYaml: []byte("kept")}); err != nil {
		t.Fatal(err)
	}
	bootstrapPeers := g.peers

	g.joining("c4")
	for _, wrong := range []*pb.AddRequest{
		{Id: "c5", Address: g.peers["c4"]}, {Id: "c4", Address: g.peers["c1"]}, {Id: "c1", Address: g.peers["c4"]}, {Id: "c4", Address: "nowhere"},
	} {
		if _, err := group.Add(ctx, wrong); status.Code(err) != codes.FailedPrecondition && status.Code(err) != codes.InvalidArgument {
			t.Errorf("adding %v: %v", wrong, err)
		}
	}
	for range 2 { // a call that is repeated after a broken connection does no harm
		if _, err := group.Add(ctx, &pb.AddRequest{Id: "c4", Address: g.peers["c4"]}); err != nil {
			t.Fatal(err)
		}
	}
	if got := len(g.nodes["c4"].c.fsm.Recent()); got != 1 {
		t.Errorf("the new member has %d jobs", got)
	}

	gone := g.leader() // handing over is part of the removal
	other := "c1"
	if gone == other {
		other = "c2"
	}
	group, _ = g.admin(other)
	g.eventually("the removal of "+gone, func() bool {
		_, err := group.Remove(ctx, &pb.RemoveRequest{Id: gone})
		return err == nil || status.Code(err) == codes.NotFound
	})
	_, removed := g.admin(gone)
	g.eventually("an answer of "+gone+" at once, that it was removed", func() bool {
		began := time.Now()
		_, err := removed.List(ctx, &pb.ListRequest{})
		return strings.Contains(fmt.Sprint(err), "was removed") && time.Since(began) < leaderTimeout/2
	})
	g.stop(gone)

	g.stop(other)
	present := g.peers
	g.peers = bootstrapPeers
	g.start(other, nil)
	g.peers = present
	_, jobs = g.admin(other)
	nodes, err := jobs.Nodes(ctx, &pb.NodesRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, n := range nodes.Coordinators {
		ids = append(ids, n.Id)
	}
	if all := strings.Join(ids, " "); len(ids) != 3 || strings.Contains(all, gone) || !strings.Contains(all, "c4") {
		t.Errorf("coordinators after the change: %s; %s was removed", all, gone)
	}
}

// The snapshot that a newcomer gets is older than the leader's membership.
func TestJoinWithAnOldSnapshot(t *testing.T) { synctest.Test(t, testJoinWithAnOldSnapshot) }

func testJoinWithAnOldSnapshot(t *testing.T) {
	g := newGroup(t, 1)
	first := g.nodes[g.leader()].c.raft
	group, jobs := g.admin("c1")
	_, err := jobs.Submit(t.Context(), &pb.SubmitRequest{JobYaml: []byte("kept")})
	conf := first.ReloadableConfig()
	conf.TrailingLogs = 0
	if err := errors.Join(err, first.ReloadConfig(conf), first.Snapshot().Error()); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"c2", "c3"} {
		g.joining(id)
		if _, err := group.Add(t.Context(), &pb.AddRequest{Id: id, Address: g.peers[id]}); err != nil {
			t.Fatal(err)
		}
		g.eventually("c2 as the leader", func() bool {
			_ = first.LeadershipTransfer().Error() // it fails once c2 leads
			return g.leader() == "c2"
		})
	}
}

// A member is down while another one joins and becomes the leader.
func TestMemberReturnsToAnUnknownLeader(t *testing.T) {
	synctest.Test(t, testMemberReturnsToAnUnknownLeader)
}

func testMemberReturnsToAnUnknownLeader(t *testing.T) {
	g := newGroup(t, 3)
	absent, bootstrapPeers := g.follower(), g.peers
	g.stop(absent)
	g.joining("c4")
	group, jobs := g.admin(g.leader())
	if _, err := group.Add(t.Context(), &pb.AddRequest{Id: "c4", Address: g.peers["c4"]}); err != nil {
		t.Fatal(err)
	}
	g.eventually("c4 as the leader", func() bool {
		_ = g.nodes[g.leader()].c.raft.LeadershipTransferToServer("c4", raft.ServerAddress(g.peers["c4"])).Error() // it fails once c4 leads
		return g.leader() == "c4"
	})
	if _, err := jobs.Submit(t.Context(), &pb.SubmitRequest{JobYaml: []byte("new")}); err != nil {
		t.Fatal(err)
	}
	g.peers = bootstrapPeers
	g.start(absent, nil)
	g.eventually("the job at "+absent, func() bool { return len(g.nodes[absent].c.fsm.Recent()) == 1 })
}

// A removal that would leave no quorum is refused.
func TestRemoveKeepsMajority(t *testing.T) { synctest.Test(t, testRemoveKeepsMajority) }

func testRemoveKeepsMajority(t *testing.T) {
	g := newGroup(t, 3)
	leader := g.leader()
	var others []string
	for id := range g.nodes {
		if id != leader {
			others = append(others, id)
		}
	}
	g.stop(others[0])
	group, _ := g.admin(leader)
	if _, err := group.Remove(t.Context(), &pb.RemoveRequest{Id: others[1]}); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("removing one of the last two: %v", err)
	}
	if _, err := group.Remove(t.Context(), &pb.RemoveRequest{Id: others[0]}); err != nil {
		t.Errorf("removing the lost one: %v", err)
	}
}

// A coordinator that answers but cannot write, as with a broken disk, does not count towards the quorum, and
// `lockstep nodes` says so.
func TestCoordinatorThatCannotWrite(t *testing.T) { synctest.Test(t, testCoordinatorThatCannotWrite) }

func testCoordinatorThatCannotWrite(t *testing.T) {
	var brokenDisks sync.Map
	g := newGroup(t, 3, func(c *Config) {
		c.Faults.Disk = func() time.Duration {
			if _, broken := brokenDisks.Load(c.ID); broken {
				return patient / 2
			}
			return 0
		}
	})
	leader := g.leader()
	group, jobs := g.admin(leader)
	stuck, full := g.follower(), errors.New("no space left on device")
	brokenDisks.Store(stuck, true)
	g.submit(leader, "a")
	time.Sleep(time.Second) // the follower is stuck in the write of this entry
	defer brokenDisks.Clear()
	g.nodes[stuck].c.raft.SetWriteError(full)
	if m := g.nodes[stuck].c.forward.leaderless(); !strings.Contains(m, "free disk space in "+g.dirs[stuck]) {
		t.Errorf("without a leader, users see: %s", m)
	}
	nodes, err := jobs.Nodes(g.ctx(), &pb.NodesRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes.Coordinators {
		if !n.Alive || strings.Contains(n.Trouble, full.Error()) != (n.Id == stuck) {
			t.Errorf("%s cannot write; %s: alive %t, trouble %q", stuck, n.Id, n.Alive, n.Trouble)
		}
		if n.Id != leader && n.Id != stuck {
			if _, err := group.Remove(g.ctx(), &pb.RemoveRequest{Id: n.Id}); status.Code(err) != codes.FailedPrecondition {
				t.Errorf("removing %s, on which the quorum rests: %v", n.Id, err)
			}
		}
	}
}

// backup returns the parts of a backup, and the number of its jobs.
func backup(t *testing.T, from pb.GroupClient) (parts [][]byte, jobs int64) {
	t.Helper()
	stream, err := from.Backup(t.Context(), &pb.BackupRequest{})
	for err == nil {
		var m *pb.BackupResponse
		if m, err = stream.Recv(); err == nil {
			parts, jobs = append(parts, m.State), jobs+m.Jobs
		}
	}
	if err != io.EOF {
		t.Fatal(err)
	}
	return parts, jobs
}

// restore sends the parts of a backup, and returns the number of jobs.
func restore(t *testing.T, to pb.GroupClient, parts ...[]byte) (int64, error) {
	t.Helper()
	stream, err := to.Restore(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range parts {
		if err := stream.Send(&pb.RestoreRequest{State: part}); err != nil && err != io.EOF {
			t.Fatal(err)
		}
	}
	answer, err := stream.CloseAndRecv()
	return answer.GetJobs(), err
}

// A backup brings the jobs to a new cluster, and only to one without jobs. It may be larger than a
// message.
func TestBackupAndRestore(t *testing.T) {
	var parts [][]byte
	synctest.Test(t, func(t *testing.T) {
		old := newGroup(t, 1)
		old.leader()
		from, jobs := old.admin("c1")
		noise := make([]byte, backupPart)
		rand.NewChaCha8([32]byte{}).Read(noise)
		for _, name := range []string{"a", "b"} {
			if _, err := jobs.Submit(t.Context(), &pb.SubmitRequest{JobYaml: []byte(name), RequestId: name + hex.EncodeToString(noise)}); err != nil {
				t.Fatal(err)
			}
		}
		var n int64
		if parts, n = backup(t, from); n != 2 || len(parts) < 2 {
			t.Fatalf("backup of %d jobs in %d parts", n, len(parts))
		}
		if _, err := restore(t, from, parts...); err != nil || old.submit("c1", "c") != "c-3" {
			t.Errorf("its own backup must change nothing: %v", err)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		other := newGroup(t, 1)
		other.submit(other.leader(), "other")
		to, _ := other.admin("c1")
		if _, err := restore(t, to, parts...); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("restoring over other jobs: %v", err)
		}
	})
	if parts == nil {
		t.FailNow()
	}
	synctest.Test(t, func(t *testing.T) { restoreOnNewGroup(t, parts) })
}

func restoreOnNewGroup(t *testing.T, parts [][]byte) {
	fresh := newGroup(t, 3)
	to, jobs := fresh.admin(fresh.follower())
	damaged := bytes.Join(parts, nil)
	damaged[len(damaged)/2] ^= 1
	for _, bad := range [][]byte{nil, damaged, parts[0]} {
		if _, err := restore(t, to, bad); status.Code(err) != codes.InvalidArgument {
			t.Errorf("a damaged backup: %v", err)
		}
	}
	if n, err := restore(t, to, parts...); err != nil || n != 2 {
		t.Fatalf("restored %d jobs, %v", n, err)
	}
	for id, n := range fresh.nodes {
		fresh.eventually("the jobs on "+id, func() bool { return len(n.c.fsm.Recent()) == 2 })
	}
	if answer, err := jobs.Submit(t.Context(), &pb.SubmitRequest{JobYaml: []byte("c")}); err != nil || !strings.HasPrefix(answer.JobId, "c-9466848") { // the Unix time of the test
		t.Errorf("the next job is %q, %v", answer.GetJobId(), err)
	}
}

// An interrupted Add leaves a member without a vote.
func TestNonVotersDoNotCountTowardsAQuorum(t *testing.T) {
	synctest.Test(t, testNonVotersDoNotCountTowardsAQuorum)
}

func testNonVotersDoNotCountTowardsAQuorum(t *testing.T) {
	g := newGroup(t, 3)
	lost := g.follower()
	g.stop(lost)
	healthy := g.follower()
	g.joining("c4")
	if err := g.nodes[g.leader()].c.raft.AddNonvoter("c4", raft.ServerAddress(g.peers["c4"]), 0, patient).Error(); err != nil {
		t.Fatal(err)
	}
	group, jobs := g.admin(g.leader())
	g.eventually("c4 is listed without a vote", func() bool {
		nodes, err := jobs.Nodes(g.ctx(), &pb.NodesRequest{})
		return err == nil && strings.Contains(nodes.Coordinators[3].Trouble, "cannot vote")
	})
	_, err := group.Remove(g.ctx(), &pb.RemoveRequest{Id: healthy})
	if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "1 of 2") {
		t.Fatalf("removing one of the two voters that are alive: %v", err)
	}
	if _, err := group.Add(g.ctx(), &pb.AddRequest{Id: "c4", Address: g.peers["c4"]}); err != nil {
		t.Fatal(err)
	}
	if voters := g.nodes[g.leader()].c.raft.Voters(); len(voters) != 4 {
		t.Errorf("voters after Add was repeated: %v", voters)
	}
}
