package planning

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestSurveyNamesTheSourceOfItsRate(t *testing.T) {
	for _, c := range []struct {
		links  map[string]float64 // by sender; the others hang
		byJobs float64
		rate   int64
		source survey.Source
	}{
		{map[string]float64{"a": 940e6, "b": 94e6}, 0, 100e6, survey.Probed},
		{map[string]float64{"a": 940e6, "b": 94e6}, 480e6, 500e6, survey.Jobs},
		{map[string]float64{"a": 9e9}, 0, 10e9, survey.PartlyProbed},
		{nil, 0, 1e9, survey.Assumed},
	} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			measure := func(ctx context.Context, from cluster.Worker, _ *pb.MeasureLinkRequest) *pb.MeasureLinkResponse {
				calls.Add(1)
				if rate, ok := c.links[from.ID]; ok {
					return &pb.MeasureLinkResponse{BitsPerSecond: rate, LatencyNanos: 1}
				}
				<-ctx.Done()
				return nil
			}
			workers := []cluster.Worker{{ID: "a"}, {ID: "b"}}
			u := cluster.Usable{Workers: workers, Machines: workers, BitsPerSecond: c.byJobs, AssumedBitsPerSecond: 1e9}

			var probes linkProbes
			probes.refresh(t.Context(), u, measure)
			if got := describeWorkers(u, probes.get(u)); got.BitsPerSecond != c.rate || got.Source != c.source {
				t.Errorf("%+v: got %v", c, got)
			}

			for _, wait := range []time.Duration{0, linkProbeTTL} {
				time.Sleep(wait)
				calls.Store(0)
				probes.refresh(t.Context(), u, measure)
				if again := calls.Load() > 0; again != (wait > 0 || c.links == nil) {
					t.Errorf("%+v: probed again after %s: %t", c, wait, again)
				}
			}
		})
	}
}

func TestSurveysDoNotQueueBehindAFailingProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := func(ctx context.Context, _ cluster.Worker, _ *pb.MeasureLinkRequest) *pb.MeasureLinkResponse {
			<-ctx.Done()
			return nil
		}
		u := cluster.Usable{Machines: make([]cluster.Worker, 100)}
		var probes linkProbes
		var callers sync.WaitGroup
		began := time.Now()
		for range 10 {
			callers.Go(func() { probes.refresh(t.Context(), u, hang) })
		}
		synctest.Wait()

		probes.refresh(t.Context(), cluster.Usable{Machines: u.Machines[:1]}, hang)
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		probes.refresh(impatient, u, hang)
		if took := time.Since(began); took != time.Second {
			t.Errorf("a caller with one machine and a caller with a deadline of 1s took %s", took)
		}

		callers.Wait()
		if took := time.Since(began); took != latencyProbeTimeout+rateProbeTimeout {
			t.Errorf("ten callers took %s", took)
		}
	})
}

func TestSurveyHasTheSpeedOfAFastWorker(t *testing.T) {
	desktop := cluster.Worker{Speed: 50e9, Threads: 8}
	c := describeWorkers(cluster.Usable{Threads: 8, Workers: []cluster.Worker{desktop, {Speed: 50e9, Threads: 32}, desktop}}, linkProbe{})
	if s := c.Speeds; len(s) != 3 || s[0] < 2.5*s[1] || s[0] > 3.5*s[1] || math.Abs(s[2]-desktop.Speed) > 1 {
		t.Errorf("speeds %v; four times the threads are about three times as fast", s)
	}
}

func TestSurveyNamesSlowWorkers(t *testing.T) {
	u := cluster.Usable{Threads: 8, Workers: []cluster.Worker{
		{ID: "a", Speed: 100, Threads: 16}, {ID: "b", Speed: 80, Threads: 16}, {ID: "small", Speed: 80, Threads: 8}, {ID: "old", Speed: 16, Threads: 8},
	}}
	c := describeWorkers(u, linkProbe{})
	if want := "2 workers far below the median speed: old (10%), small (50%)"; c.SlowNote() != want || c.Useful() != 2 || c.Cores != 16 {
		t.Errorf("got %+v", *c)
	}
}
