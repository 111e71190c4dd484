package coordinator

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestFollowerNamesTheLeader(t *testing.T) { synctest.Test(t, testFollowerNamesTheLeader) }

func testFollowerNamesTheLeader(t *testing.T) {
	g := newGroup(t, 3)
	leader := g.leader()
	stream, err := pb.NewSessionsClient(g.dial(g.follower())).Connect(g.ctx())
	if err != nil {
		t.Fatal(err)
	}
	_, err = stream.Recv()
	s := status.Convert(err)
	if s.Code() != codes.FailedPrecondition || len(s.Details()) != 1 {
		t.Fatalf("got %v", err)
	}
	if n, ok := s.Details()[0].(*pb.NotLeader); !ok || n.LeaderAddress != g.peers[leader] {
		t.Errorf("detail %v, the leader is at %s", s.Details(), g.peers[leader])
	}
}

func TestFirstMessageMustBeHello(t *testing.T) { synctest.Test(t, testFirstMessageMustBeHello) }

func testFirstMessageMustBeHello(t *testing.T) {
	g := newGroup(t, 1)
	for _, m := range []*pb.ConnectRequest{
		{Message: &pb.ConnectRequest_Heartbeat{}}, {}, {Message: &pb.ConnectRequest_Hello{Hello: &pb.Hello{WorkerId: "w"}}},
	} {
		stream, err := pb.NewSessionsClient(g.dial(g.leader())).Connect(g.ctx())
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.Send(m); err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%v: got %v", m, err)
		}
	}
}

// members returns the members of an assignment with the number of their lanes.
func members(a *pb.Assignment) (ids []string, lanes int) {
	for _, m := range a.Members {
		ids = append(ids, m.WorkerId)
		lanes += len(m.Lanes)
	}
	return ids, lanes
}

func checkMembers(t *testing.T, a *pb.Assignment, generation uint64, want ...string) {
	t.Helper()
	ids, lanes := members(a)
	if a.Generation != generation || !slices.Equal(ids, want) || lanes != 4 {
		t.Errorf("generation %d of %v with %d lanes, want %d of %v with 4", a.Generation, ids, lanes, generation, want)
	}
}

// A second worker joins and dies again; the first continues alone.
func TestMembersComeAndGo(t *testing.T) { synctest.Test(t, testMembersComeAndGo) }

func testMembersComeAndGo(t *testing.T) {
	g := newGroup(t, 1)
	id := g.submit("c1", "a")
	w1 := g.connect(&pb.Hello{WorkerId: "w1"})
	a := w1.assignment()
	checkMembers(t, a, 1, "w1")
	w1.progress(a, 0, 3)
	w2 := g.connect(&pb.Hello{WorkerId: "w2"})
	w2.accept()
	checkMembers(t, w1.assignment(), 2, "w1", "w2") // after a second
	b := w2.assignment()
	checkMembers(t, b, 2, "w1", "w2")
	if string(b.SpecYaml) != "a" || string(b.TrainManifest) != "{}" {
		t.Errorf("assignment lacks the job: %v", b)
	}
	w1.progress(b, 0, 5)
	w2.cancel()
	began := time.Now()
	checkMembers(t, w1.assignment(), 3, "w1")
	if took := time.Since(began); took > 2*time.Second {
		t.Errorf("the loss of a worker took %s", took)
	}
	if j := g.get("c1", id); j.Generation != 3 || j.Cursor.Step != 5 {
		t.Errorf("job %v", j)
	}
}

func TestNewIncarnationSupersedes(t *testing.T) { synctest.Test(t, testNewIncarnationSupersedes) }

func testNewIncarnationSupersedes(t *testing.T) {
	g := newGroup(t, 1)
	g.submit("c1", "a")
	old := g.connect(&pb.Hello{WorkerId: "w1"})
	checkMembers(t, old.assignment(), 1, "w1")
	old.mute.Store(true) // its machine has died, and the connection stays open
	time.Sleep(400 * time.Millisecond)
	w := g.connect(&pb.Hello{WorkerId: "w1", Incarnation: "second"})
	checkMembers(t, w.assignment(), 2, "w1")
	for range old.orders { // ends when the coordinator ends the session
	}
	n, err := g.jobs("c1").Nodes(g.ctx(), &pb.NodesRequest{})
	if err != nil || len(n.Workers) != 1 || !n.Workers[0].Alive || n.Workers[0].JobId != "a-1" {
		t.Errorf("nodes %v, %v", n, err)
	}
}

// If two workers have the same id, the second gets an error and the first is not disturbed.
func TestDuplicateWorkerIDIsRefused(t *testing.T) { synctest.Test(t, testDuplicateWorkerIDIsRefused) }

func testDuplicateWorkerIDIsRefused(t *testing.T) {
	g := newGroup(t, 1)
	id := g.submit("c1", "a")
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	checkMembers(t, w.assignment(), 1, "w1")
	stream, err := pb.NewSessionsClient(g.dial("c1")).Connect(g.ctx())
	if err != nil {
		t.Fatal(err)
	}
	hello := &pb.Hello{WorkerId: "w1", Address: "b:1", Incarnation: "other", Edition: buildinfo.Protocol}
	if err := stream.Send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Hello{Hello: hello}}); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); status.Code(err) != codes.AlreadyExists || !strings.Contains(err.Error(), "--id") {
		t.Errorf("got %v", err)
	}
	if w.try(&pb.ConnectRequest{Message: &pb.ConnectRequest_Heartbeat{}}) != nil || g.get("c1", id).Generation != 1 {
		t.Error("the first worker was disturbed")
	}
}

// A worker of another edition, or from before there were editions, gets a permanent error
// that says what to do.
func TestWorkerOfAnotherEditionIsRefused(t *testing.T) {
	synctest.Test(t, testWorkerOfAnotherEditionIsRefused)
}

func testWorkerOfAnotherEditionIsRefused(t *testing.T) {
	g := newGroup(t, 1)
	g.submit("c1", "a")
	for _, edition := range []uint32{0, buildinfo.Protocol + 1} {
		stream, err := pb.NewSessionsClient(g.dial(g.leader())).Connect(g.ctx())
		if err != nil {
			t.Fatal(err)
		}
		hello := &pb.Hello{WorkerId: "w1", Address: "a:1", Incarnation: "i", Version: "v7", Edition: edition}
		if err := stream.Send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Hello{Hello: hello}}); err != nil {
			t.Fatal(err)
		}
		_, err = stream.Recv()
		s := status.Convert(err)
		want := fmt.Sprintf("worker w1 (version v7) has protocol %d, but coordinator c1 (version %s) has protocol %d: install the same build",
			edition, buildinfo.Version(), buildinfo.Protocol)
		if s.Code() != codes.FailedPrecondition || len(s.Details()) != 0 || !strings.HasPrefix(s.Message(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	w := g.connect(&pb.Hello{WorkerId: "w2"})
	checkMembers(t, w.assignment(), 1, "w2")
	if j, err := g.nodes["c1"].c.fsm.Job("a-1"); err != nil || j.Edition != buildinfo.Protocol {
		t.Errorf("the job's edition is not recorded: %+v, %v", j, err)
	}
}

// If a stream breaks for a moment, the generation continues and the worker gets its
// assignment again.
func TestReconnectWithinGrace(t *testing.T) { synctest.Test(t, testReconnectWithinGrace) }

func testReconnectWithinGrace(t *testing.T) {
	g := newGroup(t, 1)
	g.submit("c1", "a")
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	checkMembers(t, w.assignment(), 1, "w1")
	w.cancel()
	w = g.connect(&pb.Hello{WorkerId: "w1", Held: []*pb.Held{{JobId: "a-1", Cursor: &pb.Cursor{}}}})
	checkMembers(t, w.assignment(), 1, "w1")
}

func TestSilentWorkerIsLost(t *testing.T) { synctest.Test(t, testSilentWorkerIsLost) }

func testSilentWorkerIsLost(t *testing.T) {
	g := newGroup(t, 1)
	id := g.submit("c1", "a")
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	w.assignment()
	w.mute.Store(true)
	for range w.orders { // ends when the coordinator ends the session
	}
	g.eventually("waiting job", func() bool { return g.get("c1", id).State == pb.JobState_JOB_STATE_WAITING })
	if reason := g.get("c1", id).Reason; !strings.Contains(reason, "w1 is lost because its heartbeats stopped") {
		t.Error(reason)
	}
}

// While the coordinators cannot commit anything, as with full disks, workers are not taken for lost,
// and the job trains on.
func TestWorkersOutliveAStuckLog(t *testing.T) { synctest.Test(t, testWorkersOutliveAStuckLog) }

func testWorkersOutliveAStuckLog(t *testing.T) {
	var writeTime atomic.Int64
	g := newGroup(t, 1, func(c *Config) { c.Faults.Disk = func() time.Duration { return time.Duration(writeTime.Load()) } })
	id := g.submit("c1", "a")
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	w.assignment()
	writeTime.Store(int64(2 * time.Second))
	w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_CheckpointSaved{CheckpointSaved: &pb.CheckpointSaved{
		JobId: id, Cursor: &pb.Cursor{Epoch: 1}, Sha256: "f00",
	}}})
	select {
	case m, open := <-w.orders:
		t.Errorf("order %v, session open: %t", m, open)
	case <-time.After(1500 * time.Millisecond): // longer than WorkerTTL
	}
	writeTime.Store(0)
	g.eventually("the checkpoint is known", func() bool { return len(g.get("c1", id).Checkpoints) == 1 })
	if j := g.get("c1", id); j.Generation != 1 {
		t.Errorf("generation %d: %s", j.Generation, j.Reason)
	}
}

func TestBrokenRingGetsANewGeneration(t *testing.T) {
	synctest.Test(t, testBrokenRingGetsANewGeneration)
}

func testBrokenRingGetsANewGeneration(t *testing.T) {
	g := newGroup(t, 1)
	w1, w2 := g.connect(&pb.Hello{WorkerId: "w1"}), g.connect(&pb.Hello{WorkerId: "w2"})
	g.submit("c1", "a")
	a := w1.assignment()
	checkMembers(t, a, 1, "w1", "w2")
	w2.assignment()
	w1.progress(a, 0, 3)
	broken := &pb.ConnectRequest{Message: &pb.ConnectRequest_RingBroken{RingBroken: &pb.RingBroken{
		JobId: a.JobId, Generation: 1, SuspectWorkerId: "w2", Error: "timeout in round 3",
	}}}
	w1.send(broken)
	checkMembers(t, w1.assignment(), 2, "w1", "w2")
	checkMembers(t, w2.assignment(), 2, "w1", "w2")
	w1.send(broken) // has no effect, because that generation is over
	w1.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_JobFailed{JobFailed: &pb.JobFailed{
		JobId: a.JobId, Generation: 2, Error: "the loss is not finite",
	}}})
	for _, w := range []*worker{w1, w2} {
		if r := w.release(); r.JobId != a.JobId {
			t.Errorf("released from %v", r)
		}
	}
	if j := g.get("c1", a.JobId); j.State != pb.JobState_JOB_STATE_FAILED || j.Error != "worker w1: the loss is not finite" || j.Generation != 2 {
		t.Errorf("job %v", j)
	}
}

// The only worker with the newest state may have got it a moment ago, before any progress.
func TestStateThatWasJustCopied(t *testing.T) { synctest.Test(t, testStateThatWasJustCopied) }

func testStateThatWasJustCopied(t *testing.T) {
	g := newGroup(t, 1)
	w1, w2 := g.connect(&pb.Hello{WorkerId: "w1"}), g.connect(&pb.Hello{WorkerId: "w2"})
	id := g.submit("c1", "a")
	w1.progress(w1.assignment(), 1, 0)
	w2.assignment()
	at := &pb.Cursor{Epoch: 1}
	for _, w := range []*worker{w1, w2} {
		w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_CheckpointSaved{CheckpointSaved: &pb.CheckpointSaved{JobId: id, Cursor: at, Sha256: "f00"}}})
	}
	g.eventually("checkpoint", func() bool { return len(g.get("c1", id).Checkpoints) == 1 })
	w3 := g.connect(&pb.Hello{WorkerId: "w3"})
	w3.accept()
	a := w3.assignment()
	w1.cancel()
	w2.cancel()
	w3.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_RingBroken{RingBroken: &pb.RingBroken{JobId: id, Generation: a.Generation, Error: "lost", Held: at}}})
	checkMembers(t, w3.assignment(), a.Generation+1, "w3")
}

func TestJobThatFitsNoWorker(t *testing.T) { synctest.Test(t, testJobThatFitsNoWorker) }

func testJobThatFitsNoWorker(t *testing.T) {
	g := newGroup(t, 1)
	submit := func() error {
		_, err := g.jobs("c1").Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("a"), DataRoot: "123456789"})
		return err
	}
	if err := submit(); err != nil {
		t.Errorf("without workers: %v", err)
	}
	g.connect(&pb.Hello{WorkerId: "w1", MemoryBytes: 7e9})
	if err := submit(); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "needs about 9.0 GB of memory on each worker, but the largest has 7.0 GB") {
		t.Errorf("too large: %v", err)
	}
	g.connect(&pb.Hello{WorkerId: "w2", MemoryBytes: 9e9})
	if err := submit(); err != nil {
		t.Errorf("with a larger worker: %v", err)
	}
}

func TestCancelReleases(t *testing.T) { synctest.Test(t, testCancelReleases) }

func testCancelReleases(t *testing.T) {
	g := newGroup(t, 1)
	id := g.submit("c1", "a")
	w := g.connect(&pb.Hello{WorkerId: "w1", Held: []*pb.Held{{JobId: "gone-9"}}})
	if r := w.release(); r.JobId != "gone-9" {
		t.Errorf("a job that does not exist was not released: %v", r)
	}
	w.assignment()
	if _, err := g.jobs("c1").Cancel(g.ctx(), &pb.CancelRequest{JobId: id}); err != nil {
		t.Fatal(err)
	}
	if r := w.release(); r.JobId != id || r.Reason != "the job is cancelled" {
		t.Errorf("release %v", r)
	}
}

// Workers delete the files of deleted jobs, now or when they return, but not those of other clusters.
func TestDeletedJobs(t *testing.T) { synctest.Test(t, testDeletedJobs) }

func testDeletedJobs(t *testing.T) {
	g := newGroup(t, 1)
	id := g.submit("c1", "a")
	key, err := g.nodes["c1"].c.fsm.Job(id)
	if err != nil {
		t.Fatal(err)
	}
	held := []*pb.Held{{JobId: key.Key, Cursor: &pb.Cursor{Step: 1}}, {JobId: "other-1.cluster", Cursor: &pb.Cursor{Step: 1}}}
	jobs, history := g.jobs("c1"), g.history("c1")
	if _, err := history.Delete(g.ctx(), &pb.DeleteRequest{JobId: id}); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("a queued job: %v", err)
	}
	if _, err := jobs.Cancel(g.ctx(), &pb.CancelRequest{JobId: id}); err != nil {
		t.Fatal(err)
	}
	if _, err := g.nodes["c1"].c.propose(&cluster.Saved{Job: id, Worker: "w1", Cursor: cluster.Cursor{Step: 1}, SHA256: "f00"}); err != nil {
		t.Fatal(err)
	}
	there := g.connect(&pb.Hello{WorkerId: "w1", Held: held})
	for range held { // neither is needed now
		if r := there.release(); r.Deleted {
			t.Errorf("%v before the job was deleted", r)
		}
	}
	if _, err := history.Delete(g.ctx(), &pb.DeleteRequest{JobId: id}); err != nil {
		t.Fatal(err)
	}
	late := g.connect(&pb.Hello{WorkerId: "w2", Held: held})
	for _, w := range []*worker{there, late} {
		r := w.release()
		for !r.Deleted {
			r = w.release()
		}
		if r.JobId != key.Key {
			t.Errorf("a worker deletes %v", r)
		}
	}
	// Of this job no worker has files, but one may have copied its checkpoints.
	id = g.submit("c1", "b")
	if key, err = g.nodes["c1"].c.fsm.Job(id); err != nil {
		t.Fatal(err)
	}
	_, err = jobs.Cancel(g.ctx(), &pb.CancelRequest{JobId: id})
	there.cancel()
	late.cancel()
	g.eventually("end of the sessions", func() bool {
		l := g.nodes["c1"].c.leading.Load()
		connected := l.sessions.Connected()
		return !slices.Contains(connected, "w1") && !slices.Contains(connected, "w2")
	})
	if _, also := history.Delete(g.ctx(), &pb.DeleteRequest{JobId: id}); err != nil || also != nil {
		t.Fatal(err, also)
	}
	if r := g.connect(&pb.Hello{WorkerId: "w3"}).release(); r.JobId != key.Key || !r.Deleted {
		t.Errorf("another worker gets %v", r)
	}
}

// The list of jobs comes in pages, because all histories together may exceed a message.
func TestPagesOfJobs(t *testing.T) { synctest.Test(t, testPagesOfJobs) }

func testPagesOfJobs(t *testing.T) {
	g := newGroup(t, 1)
	g.leader()
	for range 3 {
		g.submit("c1", "a")
	}
	s := &jobs{c: g.nodes["c1"].c, page: 1}
	var got []string
	r := &pb.ListRequest{Paged: true}
	for {
		answer, err := s.List(g.ctx(), r)
		if err != nil || len(answer.Jobs) != 1 {
			t.Fatalf("%v, %v, want one job", answer, err)
		}
		got = append(got, answer.Jobs[0].Id)
		if r.After = answer.Next; r.After == 0 {
			break
		}
	}
	if strings.Join(got, " ") != "a-1 a-2 a-3" {
		t.Errorf("pages of %v", got)
	}
	if answer, err := s.List(g.ctx(), &pb.ListRequest{}); err != nil || len(answer.Jobs) != 3 {
		t.Errorf("in one message: %v, %v", answer, err)
	}
}
