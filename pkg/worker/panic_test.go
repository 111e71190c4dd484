package worker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// panicReport is the error that a worker reports when the simulated job panics.
const panicReport = "panic in job toy-1: boom; this is a bug in lockstep, so please report it"

// A panic anywhere in a job makes the job fail on all workers, but the worker continues. It
// keeps nothing of the job's state, which may be half changed, so a later generation gives
// the same bits as a run without the panic. (synctest finds goroutines that are left.)
func TestPanicFailsTheJob(t *testing.T) {
	var want string
	obey(t, func(w *simProcess) {
		w.orders <- solo(simID, 1)
		time.Sleep(time.Minute)
		want = said(w, (*pb.ConnectRequest).GetJobDone).GetWeightsSha256()
	})
	for _, point := range []string{"prepare", "connect", "next batch", "backward", "before commit", "after commit", "evaluate", "before save", "save model"} {
		obey(t, func(w *simProcess) {
			w.panicAt.Store(point)
			w.orders <- solo(simID, 1)
			time.Sleep(time.Minute)
			failed := said(w, (*pb.ConnectRequest).GetJobFailed)
			if failed.GetError() != panicReport || failed.WorkerOnly || failed.Generation != 1 {
				t.Errorf("%s: reported %v", point, failed)
			}
			w.panicAt.Store("")
			w.orders <- solo(simID, 2)
			time.Sleep(time.Minute)
			done := said(w, (*pb.ConnectRequest).GetJobDone)
			if done.GetWeightsSha256() != want || done.GetGeneration() != 2 {
				t.Errorf("%s: reported %v afterwards, want %.8s", point, done, want)
			}
		})
	}
}

// In a ring, only the rank that panicked reports the failure. The others keep their state, and
// the next generation copies it to the rank that dropped its own.
func TestPanicInARing(t *testing.T) {
	for _, point := range []string{"before sum", "after sum", "backward"} {
		synctest.Test(t, func(t *testing.T) {
			s := newSimulation(t, 2)
			for _, w := range s.workers {
				w.start()
			}
			first, second := s.workers[0].now.Load(), s.workers[1].now.Load()
			s.assign(s.workers)
			time.Sleep(5 * time.Millisecond) // some steps are done
			second.panicAt.Store(point)
			time.Sleep(time.Minute)
			if got := said(first, (*pb.ConnectRequest).GetRingBroken); got.GetSuspectWorkerId() != "w1" {
				t.Errorf("%s: the other rank reported %v", point, got)
			}
			if got := said(second, (*pb.ConnectRequest).GetJobFailed); got.GetError() != panicReport || got.WorkerOnly {
				t.Errorf("%s: reported %v", point, got)
			}
			synctest.Wait()
			clear(second.disk) // its checkpoint might be as advanced as the other's state
			second.panicAt.Store("")
			first.panicAt.Store("encode") // a panic while serving a request only breaks the ring
			s.assign(s.workers)
			time.Sleep(time.Minute)
			if got := said(second, (*pb.ConnectRequest).GetRingBroken); got.GetSuspectWorkerId() != "w0" {
				t.Errorf("%s: reported %v without the state", point, got)
			}
			first.panicAt.Store("")
			s.assign(s.workers)
			time.Sleep(time.Minute)
			if done := said(first, (*pb.ConnectRequest).GetJobDone); done.GetGeneration() != 3 {
				t.Errorf("%s: reported %v afterwards", point, done)
			}
			for _, p := range []*simProcess{first, second} {
				p.kill()
				<-p.stopped
			}
		})
	}
}

// The report of a panic does not wait for a slow disk. By then the others would have started
// the next generation, and the coordinator ignores reports about old ones.
func TestPanicIsReportedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, ctx := newSimulation(t, 1).workers[0].newProcess()
		a := p.agent()
		a.save = func(_ string, _ int, _ *checkpoint.State, written func()) (checkpoint.Entry, error) {
			written()
			time.Sleep(time.Minute)
			return checkpoint.Entry{}, nil
		}
		p.run(ctx, a)
		p.orders <- solo(simID, 1)
		time.Sleep(5 * time.Millisecond) // a checkpoint is being written
		p.panicAt.Store("backward")
		time.Sleep(time.Second)
		if got := said(p, (*pb.ConnectRequest).GetJobFailed); got.GetError() != panicReport {
			t.Errorf("reported %v while the disk is slow", got)
		}
		p.kill()
		<-p.stopped
	})
}
