package worker

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// obey runs one simulated worker under fake time and calls f, which sends it orders.
func obey(t *testing.T, f func(w *simProcess)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		s.workers[0].start()
		w := s.workers[0].now.Load()
		f(w)
		w.kill()
		<-w.stopped
	})
}

func solo(job string, generation uint64) session.Order {
	return session.Order{Assignment: &pb.Assignment{JobId: job, Generation: generation,
		Members: []*pb.Member{{WorkerId: "w0", Address: "w0", Lanes: []int32{0, 1, 2, 3}}}}}
}

// pair assigns a job to two workers.
func pair(job string, generation uint64) session.Order {
	return session.Order{Assignment: &pb.Assignment{JobId: job, Generation: generation,
		Members: []*pb.Member{{WorkerId: "w0", Address: "w0", Lanes: []int32{0, 1}}, {WorkerId: "w1", Address: "w1", Lanes: []int32{2, 3}}}}}
}

// said returns the last message of a kind that the outbox holds.
func said[T comparable](w *simProcess, of func(*pb.ConnectRequest) T) (last T) {
	w.outbox.Begin()
	for m := w.outbox.Next(); m != nil; m = w.outbox.Next() {
		last = cmp.Or(of(m), last)
	}
	return last
}

func TestAgentIgnoresOldAndForeignOrders(t *testing.T) {
	obey(t, func(w *simProcess) {
		w.orders <- solo(simID, 3)
		time.Sleep(time.Minute) // long enough to finish the job
		points := w.points.Load()
		w.orders <- solo(simID, 3)
		w.orders <- solo(simID, 2)
		w.orders <- session.Order{Release: &pb.Release{JobId: simID, Generation: 2}}
		w.orders <- session.Order{Release: &pb.Release{JobId: "other-1", Generation: 9}}
		w.orders <- session.Order{Assignment: &pb.Assignment{JobId: simID, Generation: 9, Members: []*pb.Member{{WorkerId: "w7"}}}}
		synctest.Wait()
		if w.points.Load() != points {
			t.Error("the worker reacted to an old or foreign order")
		}
		done := said(w, (*pb.ConnectRequest).GetJobDone)
		if done.GetGeneration() != 3 {
			t.Errorf("reported %v, want that generation 3 is done", done)
		}
		// A valid release frees the worker and clears its outbox.
		w.orders <- session.Order{Release: &pb.Release{JobId: simID, Generation: 3}}
		synctest.Wait()
		if got := said(w, (*pb.ConnectRequest).GetJobDone); got != nil {
			t.Errorf("still reports %v after the release", got)
		}
	})
}

func TestAgentSwitchesToAnotherJob(t *testing.T) {
	obey(t, func(w *simProcess) {
		w.orders <- solo("first-1", 1)
		time.Sleep(2 * time.Millisecond) // the job is running
		w.orders <- solo(simID, 1)
		time.Sleep(time.Minute)
		if got := said(w, (*pb.ConnectRequest).GetJobDone); got.GetJobId() != simID {
			t.Errorf("done: %v, want %s", got, simID)
		}
	})
}

func TestAgentNeedsTheCheckpoint(t *testing.T) {
	obey(t, func(w *simProcess) {
		o := solo(simID, 1)
		o.Assignment.Checkpoint = &pb.Checkpoint{Cursor: &pb.Cursor{Step: 3}, WorkerIds: []string{"w5"}}
		w.orders <- o
		time.Sleep(time.Minute)
		broken := said(w, (*pb.ConnectRequest).GetRingBroken)
		if broken.GetSuspectWorkerId() != "" || broken.GetError() == "" || broken.GetGeneration() != 1 {
			t.Errorf("reported %v, want an error that the checkpoint is missing, without a suspect", broken)
		}
	})
}

// A worker that has just copied the state may be the only one left that has it. So it says
// what it has when the ring breaks, to this coordinator and to the next.
func TestBrokenRingLeavesTheState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t, 2)
		s.workers[0].start()
		s.workers[0].now.Load().orders <- solo(simID, 1)
		time.Sleep(4 * time.Millisecond) // a few steps
		p, ctx := s.workers[1].newProcess()
		a := p.agent()
		p.run(ctx, a)
		o := pair(simID, 2)
		s.workers[0].now.Load().orders <- o
		s.workers[1].killAt.Store(0)
		die := s.workers[0].now.Load()
		p.after = func(point string) {
			if point == "after fetch" {
				die.kill()
			}
		}
		p.orders <- o
		time.Sleep(time.Minute * 2)
		broken := said(p, (*pb.ConnectRequest).GetRingBroken)
		job, at, generation := a.reporter.held()
		if broken.GetHeld().GetStep() == 0 || job != simID || generation != 2 || at.cursor().Step != broken.Held.Step {
			t.Errorf("reported %v, and %s at %s of generation %d in the next session", broken, job, at, generation)
		}
		p.kill()
		<-p.stopped
		<-die.stopped
	})
}

// A worker that is told to stop in the middle of a step finishes it, so that no rank repeats it,
// and saves the state.
func TestStopAtAStepBoundary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t, 2)
		o := pair(simID, 1)
		s.workers[0].start()
		stays := s.workers[0].now.Load()
		stays.orders <- o
		leaves, _ := s.workers[1].newProcess()
		ctx, stop := context.WithCancel(t.Context())
		steps := 0
		leaves.after = func(point string) {
			if point == "next batch" {
				steps++
			}
			if point == "backward" && steps == 4 {
				stop()
			}
		}
		a := leaves.agent()
		a.stopTimeout = time.Minute
		announced := func() (is bool) {
			return said(leaves, func(m *pb.ConnectRequest) bool { is = is || m.GetLeaving() != nil; return is })
		}
		go func() { leaves.orders <- o }()
		if err := a.run(ctx); !errors.Is(err, context.Canceled) || !announced() {
			t.Errorf("ended with %v, or did not say that it leaves", err)
		}
		synctest.Wait()
		broken := said(stays, (*pb.ConnectRequest).GetRingBroken)
		// The news that it should stop may come one step late.
		if at := int(broken.GetHeld().GetStep()); at < 4 || at > 5 || leaves.disk[checkpoint.Cursor{Step: at}] == nil {
			t.Errorf("the other worker has %v, and the one that stopped saved %d states; want the same step in both, 4 or 5", broken, len(leaves.disk))
		}
		stays.kill()
		<-stays.stopped
	})
}

// The type of an error decides what the agent reports, and so how the coordinator reacts.
func TestAgentReports(t *testing.T) {
	for _, c := range []struct {
		err                        error
		broken, failed, workerOnly bool
		suspect                    string
	}{
		{err: &brokenError{suspect: "w1", err: errors.New("lost")}, broken: true, suspect: "w1"},
		{err: local("disk: %w", errors.New("full")), failed: true, workerOnly: true},
		{err: errors.New("not finite"), failed: true},
	} {
		obey(t, func(w *simProcess) {
			a := &agent{outbox: w.outbox, log: zap.NewNop()}
			a.report(&assigned{id: "j", generation: 4}, c.err)
			broken, failed := said(w, (*pb.ConnectRequest).GetRingBroken), said(w, (*pb.ConnectRequest).GetJobFailed)
			if (broken != nil) != c.broken || (failed != nil) != c.failed {
				t.Errorf("%v: reported %v and %v", c.err, broken, failed)
			}
			if broken.GetSuspectWorkerId() != c.suspect || failed.GetWorkerOnly() != c.workerOnly {
				t.Errorf("%v: suspect %q, worker only %v", c.err, broken.GetSuspectWorkerId(), failed.GetWorkerOnly())
			}
		})
	}
}

// Reading the data may take longer than the coordinator accepts silence, and longer than
// other workers wait for this one.
func TestSlowPreparation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		p, ctx := s.workers[0].newProcess()
		begun := 0
		a := p.agent()
		a.prepare = func(ctx context.Context, want *pb.Assignment) (*task, error) {
			begun++
			if err := ctxtime.Sleep(ctx, 5*time.Minute); err != nil {
				return nil, err
			}
			return p.prepare(ctx, want)
		}
		p.run(ctx, a)
		for generation := range uint64(4) {
			p.orders <- solo(simID, generation+1)
			for range 60 {
				time.Sleep(time.Second)
				got := a.reporter.take(false)
				if got.GetJobId() != simID || got.Generation != generation+1 || got.Cursor != nil {
					t.Fatalf("generation %d: reported %v while reading the data", generation+1, got)
				}
			}
		}
		time.Sleep(2 * time.Minute)
		if done := said(p, (*pb.ConnectRequest).GetJobDone); done.GetGeneration() != 4 || begun != 1 {
			t.Errorf("reported %v after reading the data %d times, want that generation 4 is done after reading them once", done, begun)
		}
		if got := a.reporter.take(false); got != nil && got.Cursor == nil {
			t.Errorf("reported %v after the data were read", got)
		}
		p.kill()
		<-p.stopped
	})
}

// A release cancels the preparation of a job.
func TestReleaseWhilePreparing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		p, ctx := s.workers[0].newProcess()
		var ended error
		a := p.agent()
		a.prepare = func(ctx context.Context, _ *pb.Assignment) (*task, error) {
			ended = ctxtime.Sleep(ctx, time.Hour/2)
			return nil, ended
		}
		p.run(ctx, a)
		p.orders <- solo(simID, 1)
		p.orders <- session.Order{Release: &pb.Release{JobId: simID, Generation: 1}}
		synctest.Wait()
		if !errors.Is(ended, context.Canceled) {
			t.Errorf("the preparation ended with %v", ended)
		}
		p.kill()
		<-p.stopped
	})
}

// After an error in its data a worker reads them again, because they may have been repaired.
// After other errors it does not.
func TestDataAreReadAgain(t *testing.T) {
	fault := errors.New("shard 0 differs")
	for name, c := range map[string]struct {
		spoil func(*task) // once
		reads int
	}{
		"data": {func(t *task) {
			good := t.train
			t.train = func(context.Context, []int, position) (batches, error) { t.train = good; return nil, fault }
		}, 2},
		"memory": {func(t *task) {
			good := t.newLearner
			t.newLearner = func([]int, learner) (learner, error) { t.newLearner = good; return nil, fault }
		}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSimulation(t, 1)
			p, ctx := s.workers[0].newProcess()
			read, closed := 0, 0
			a := p.agent()
			a.prepare = func(ctx context.Context, want *pb.Assignment) (*task, error) {
				made, err := p.prepare(ctx, want)
				made.close = func() error { closed++; return nil }
				if read++; read == 1 {
					c.spoil(made)
				}
				return made, err
			}
			p.run(ctx, a)
			for generation := range uint64(2) {
				p.orders <- solo(simID, generation+1)
				time.Sleep(time.Minute)
			}
			if done := said(p, (*pb.ConnectRequest).GetJobDone); done.GetGeneration() != 2 || read != c.reads || closed != c.reads-1 {
				t.Errorf("%s: reported %v after reading the data %d times and closing them %d times, want %d and %d",
					name, done, read, closed, c.reads, c.reads-1)
			}
			p.kill()
			<-p.stopped
		})
	}
}
