package coordinator

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// quiet fails the test if the worker gets an order within some seconds.
func (w *worker) quiet() {
	w.t.Helper()
	select {
	case m := <-w.orders:
		w.t.Fatalf("%s: unexpected order %v", w.id, m)
	case <-time.After(3 * time.Second):
	}
}

// A newcomer is invited, also by a new leader, and joins in an orderly change once it is ready.
func TestNewcomerJoinsWhenReady(t *testing.T) { synctest.Test(t, testNewcomerJoinsWhenReady) }

func testNewcomerJoinsWhenReady(t *testing.T) {
	g := newGroup(t, 3)
	id := g.submit(g.leader(), "a")
	w1 := g.connect(&pb.Hello{WorkerId: "w1"})
	a := w1.assignment()
	w1.progress(a, 0, 3)
	b := g.connect(&pb.Hello{WorkerId: "w2"}).assignment()
	if checkMembers(t, b, 1, "w1"); !b.Invited || a.Invited || a.Orderly {
		t.Errorf("assignment %v, invitation %v", a, b)
	}
	w1.quiet()
	if j := g.get(g.leader(), id); !slices.Equal(j.Invited, []string{"w2"}) {
		t.Errorf("invited: %v", j.Invited)
	}
	g.stop(g.leader())
	w1 = g.connect(&pb.Hello{WorkerId: "w1", Held: []*pb.Held{{JobId: id, Cursor: &pb.Cursor{Step: 3}, Generation: 1}}})
	checkMembers(t, w1.assignment(), 1, "w1")
	w2 := g.connect(&pb.Hello{WorkerId: "w2"})
	w2.accept()
	for _, w := range []*worker{w1, w2} {
		a = w.assignment()
		if checkMembers(t, a, 2, "w1", "w2"); !a.Orderly || a.Invited {
			t.Errorf("%s got %v", w.id, a)
		}
	}
	w1.progress(a, 0, 5)
	g.submit(g.leader(), "b")
	if r := w2.release(); !r.Orderly {
		t.Errorf("the worker that is given away got %v", r)
	}
	w2.assignment()
	w1.cancel() // so the step that w2 may still compute is lost
	if r := w2.release(); r.JobId != id || r.Orderly {
		t.Errorf("after the loss of the other member it got %v", r)
	}
}

// Invited workers are released after an error, and if their invitation was withdrawn while they were away.
func TestInvitedWorkerIsReleased(t *testing.T) { synctest.Test(t, testInvitedWorkerIsReleased) }

func testInvitedWorkerIsReleased(t *testing.T) {
	g := newGroup(t, 1)
	id := g.submit("c1", "a")
	w1 := g.connect(&pb.Hello{WorkerId: "w1"})
	w1.progress(w1.assignment(), 0, 3)
	w2, w3 := g.connect(&pb.Hello{WorkerId: "w2"}), g.connect(&pb.Hello{WorkerId: "w3"})
	old := w2.assignment()
	w3.accept()
	checkMembers(t, w1.assignment(), 2, "w1", "w3") // without waiting long for w2
	w2.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_JobFailed{JobFailed: &pb.JobFailed{JobId: id, Generation: old.Generation, Error: "no data", WorkerOnly: true}}})
	if r := w2.release(); r.JobId != id {
		t.Errorf("release %v", r)
	}
	w1.quiet()
	if j := g.get("c1", id); len(j.Invited) > 0 || !strings.HasPrefix(j.UnusedWorkers, "1 worker stays free: kept out") {
		t.Errorf("invited %v, unused %q", j.Invited, j.UnusedWorkers)
	}
	w2.cancel()
	w2 = g.connect(&pb.Hello{WorkerId: "w2"})
	for _, job := range []string{id, "deleted-7"} {
		if w2.ready(job); w2.release().JobId != job {
			t.Errorf("not released from %s", job)
		}
	}
}
