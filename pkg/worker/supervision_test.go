package worker

import (
	"cmp"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// supervisedPair is a job on two workers, with its client.
type supervisedPair struct {
	t     *testing.T
	ranks []*simProcess
	gates []*supervision

	leaderless atomic.Bool
}

func withSupervisedPair(t *testing.T, f func(*supervisedPair)) {
	synctest.Test(t, func(t *testing.T) {
		s := &supervisedPair{t: t}
		for _, w := range newSimulation(t, 2).workers {
			p, ctx := w.newProcess()
			a := p.agent()
			a.supervision = newSupervision(func() bool { return !s.leaderless.Load() })
			p.run(ctx, a)
			defer func() { p.kill(); <-p.stopped }()
			s.ranks, s.gates = append(s.ranks, p), append(s.gates, a.supervision)
		}
		f(s)
	})
}

func (s *supervisedPair) assign(generation uint64, supervised bool) {
	o := pair(simID, generation)
	o.Assignment.Supervised, o.Assignment.Orderly = supervised, true
	for _, p := range s.ranks {
		p.orders <- o
	}
	time.Sleep(time.Minute)
}

func (s *supervisedPair) poll(worker int, decided int32, stop bool) *pb.EpochResult {
	answer, _ := s.gates[worker].Poll(s.t.Context(), &pb.PollEpochRequest{JobId: simID, Decided: decided, Stop: stop})
	time.Sleep(time.Minute)
	return answer.GetEpoch()
}

func (s *supervisedPair) done() *pb.JobDone {
	return cmp.Or(said(s.ranks[0], (*pb.ConnectRequest).GetJobDone), said(s.ranks[1], (*pb.ConnectRequest).GetJobDone))
}

func unsupervisedModel(t *testing.T) (hash string) {
	withSupervisedPair(t, func(s *supervisedPair) {
		s.assign(1, false)
		hash = cmp.Or(s.done().GetWeightsSha256(), "not done")
	})
	return hash
}

func TestSupervisedJobWaitsForASlowClient(t *testing.T) {
	want := unsupervisedModel(t)
	withSupervisedPair(t, func(s *supervisedPair) {
		for epoch := range int32(simEpochs) {
			s.assign(uint64(epoch)+1, true)
			for range 15 {
				if got := s.poll(0, epoch, false); got == nil || got.Epoch != epoch || s.ranks[0].reporter.take(false) == nil && s.ranks[1].reporter.take(false) == nil {
					s.t.Fatalf("%v waits, want epoch %d and reports of progress", got, epoch)
				}
			}
		}
		if s.poll(0, simEpochs, true); s.done().GetWeightsSha256() != want || s.done().GetStopped() != "" {
			s.t.Errorf("done: %v, want the model %s", s.done(), want)
		}
	})
}

func TestSupervisedJobStopsWithoutItsFirstRank(t *testing.T) {
	withSupervisedPair(t, func(s *supervisedPair) {
		s.assign(1, true)
		s.ranks[0].kill()
		o := solo(simID, 2)
		o.Assignment.Supervised, o.Assignment.Members[0].WorkerId = true, "w1"
		s.ranks[1].orders <- o
		if s.poll(1, 1, true); len(s.done().GetHistory()) != 1 || !strings.Contains(s.done().GetStopped(), "callback") {
			s.t.Errorf("done: %v, want a stop after one epoch", s.done())
		}
	})
}

func TestSupervisedJobFailsWithoutItsClient(t *testing.T) {
	want := unsupervisedModel(t)
	withSupervisedPair(t, func(s *supervisedPair) {
		s.assign(1, true)
		time.Sleep(maxClientSilence)
		if failed := said(s.ranks[1], (*pb.ConnectRequest).GetJobFailed); !strings.Contains(failed.GetError(), "lockstep resume") || failed.GetWorkerOnly() {
			s.t.Errorf("failed: %v", failed)
		}
		if s.assign(2, false); s.done().GetWeightsSha256() != want {
			s.t.Errorf("resumed: %v, want the model %s", s.done(), want)
		}
	})
}

func TestSupervisedJobOutlastsItsCoordinators(t *testing.T) {
	withSupervisedPair(t, func(s *supervisedPair) {
		s.leaderless.Store(true)
		s.assign(1, true)
		time.Sleep(2 * maxClientSilence)

		s.leaderless.Store(false)
		if s.poll(0, 0, false) == nil {
			s.t.Errorf("no epoch waits: %v", said(s.ranks[1], (*pb.ConnectRequest).GetJobFailed))
		}
	})
}

func TestCallbackSeesTheMovingAverage(t *testing.T) {
	of := func(name string, v float32) nn.Tensor { return nn.Tensor{Name: name, F32: []float32{v}} }
	got := evaluatedTensors([]nn.Tensor{of("weight", 0), of("frozen", 0), of("buffer", 0)}, []nn.Tensor{of("weight", 1), of("buffer", 2), of("mean.weight", 3), of("exponents", 4)})
	if want := []nn.Tensor{of("weight", 3), of("buffer", 2)}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
