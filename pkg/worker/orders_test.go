package worker

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestInvitationOnlyPrepares(t *testing.T) {
	obey(t, func(w *simProcess) {
		invitation := pair(simID, 4)
		invitation.Assignment.Members, invitation.Assignment.Invited = invitation.Assignment.Members[1:], true
		w.orders <- invitation
		time.Sleep(time.Hour)
		if said(w, (*pb.ConnectRequest).GetReady).GetJobId() != simID || len(w.net.rings) > 0 {
			t.Fatalf("not ready, or in %d rings", len(w.net.rings))
		}
		w.panicAt.Store("prepare")
		w.orders <- solo(simID, 5)
		time.Sleep(time.Minute)
		if said(w, (*pb.ConnectRequest).GetJobDone) == nil {
			t.Error("the job is not done, or was prepared again")
		}
	})
}

// Two ranks with long steps get an orderly assignment at any two moments, and no gradient is computed
// in vain. Otherwise one is.
func TestOrderlyChangeRepeatsNothing(t *testing.T) {
	gradients := func(first, second time.Duration, orderly bool) int64 {
		var count atomic.Int64
		synctest.Test(t, func(t *testing.T) {
			var all []*simProcess
			for _, w := range newSimulation(t, 2).workers {
				p, ctx := w.newProcess()
				p.after = func(point string) {
					if point == "backward" {
						time.Sleep(10 * time.Second)
						count.Add(1)
					}
				}
				p.run(ctx, p.agent())
				p.orders <- pair(simID, 1)
				all = append(all, p)
			}
			next := pair(simID, 2)
			next.Assignment.Orderly = orderly
			for i, wait := range []time.Duration{first, second - first} {
				time.Sleep(wait)
				all[i].orders <- next
			}
			time.Sleep(24 * time.Hour)
			if said(all[0], (*pb.ConnectRequest).GetJobDone) == nil && said(all[1], (*pb.ConnectRequest).GetJobDone) == nil {
				t.Errorf("orders after %s and %s: the job is not done", first, second)
			}
			for _, p := range all {
				p.kill()
				<-p.stopped
			}
		})
		return count.Load()
	}
	calm := gradients(time.Hour, time.Hour, true)
	for first := 5 * time.Second; first < 3*time.Minute; first += 7 * time.Second {
		if got := gradients(first, first+8*time.Second, true); got != calm {
			t.Errorf("orders after %s: %d units of work, %d without them", first, got, calm)
		}
	}
	if got := gradients(45*time.Second, 45*time.Second, false); got <= calm {
		t.Errorf("an order that is not orderly repeats nothing: %d units of work, %d without it", got, calm)
	}
}

func TestErrorOfInvitedWorkerIsItsOwn(t *testing.T) {
	obey(t, func(w *simProcess) {
		invitation := pair(simID, 4)
		invitation.Assignment.Invited = true
		w.panicAt.Store("prepare")
		w.orders <- invitation
		time.Sleep(time.Minute)
		if failed := said(w, (*pb.ConnectRequest).GetJobFailed); !failed.GetWorkerOnly() {
			t.Errorf("reported %v", failed)
		}
	})
}

// A worker that hangs in an order, as on a dead disk, has work for the watchdog to find.
func TestStuckOrderIsWatched(t *testing.T) {
	a := &agent{reporter: &reporter{}}
	var during int32
	a.remove = func(string) { during = a.reporter.work.busy.Load() }
	a.obey(t.Context(), session.Order{Release: &pb.Release{JobId: simID, Deleted: true}})
	if after := a.reporter.work.busy.Load(); during <= 0 || after != 0 {
		t.Errorf("busy is %d during the order, and %d after it", during, after)
	}
}

// A worker that takes long to save the last step of a cancelled job keeps its next job from looking stalled.
func TestSlowSaveReportsOnTheNextJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newSimulation(t, 1).workers[0].newProcess()
		a := w.agent()
		var steps atomic.Int32
		trained, saved := make(chan struct{}), make(chan struct{})
		var cancelled atomic.Bool
		w.after = func(point string) {
			switch {
			case point == "backward":
				if steps.Add(1) == 2 {
					a.job.replica.bytes = 15 << 30 // The size determines how long the save may take.
					close(trained)
				}
				time.Sleep(time.Second)
			case point == "before save" && cancelled.Load():
				<-saved
			}
		}
		w.run(ctx, a)
		w.orders <- solo(simID, 1)
		<-trained

		cancelled.Store(true)
		w.orders <- session.Order{Release: &pb.Release{JobId: simID, Generation: 1, Save: true, Ended: true}}
		time.Sleep(time.Minute)
		w.orders <- solo("next-2", 1)
		time.Sleep(time.Minute)
		reports := 0
		for range 5 {
			if a.reporter.take(false).GetJobId() == "next-2" {
				reports++
			}
		}
		if reports == 0 || a.reporter.assignedJob() != simID {
			t.Errorf("%d reports on the next job, while assigned to %q", reports, a.reporter.assignedJob())
		}

		close(saved)
		time.Sleep(time.Second)
		if got := a.reporter.assignedJob(); got != "next-2" {
			t.Errorf("after the save, the worker is assigned to %q", got)
		}
		w.kill()
		<-w.stopped
	})
}
