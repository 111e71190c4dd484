package jobbench

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// worker returns a timeline of eight steps with these seconds, and one of update. The first four take ten times as long.
func worker(id string, lanes int, data, passes, waiting int64) workerTimeline {
	w := workerTimeline{Member: &pb.Member{WorkerId: id, Lanes: make([]int32, lanes)}}
	w.spans = []*pb.Span{{Phase: "checkpoint", Step: 20, Nanos: 1e12}} // the step is of the previous job
	for step := int64(1); step <= 8; step++ {
		unit := int64(1e9)
		if step <= 4 {
			unit *= 10
		}
		w.spans = append(w.spans,
			&pb.Span{Phase: "data", Step: step, Nanos: data * unit}, &pb.Span{Phase: "forward", Step: step, Nanos: passes * unit},
			&pb.Span{Phase: "waiting", Step: step, Nanos: waiting * unit}, &pb.Span{Phase: "update", Step: min(step+1, 8), Nanos: unit})
	}
	w.spans = append(w.spans, &pb.Span{Phase: "checkpoint", Step: 8, Nanos: 1e12}, &pb.Span{Phase: "update", Step: 8, Nanos: 1e12}, &pb.Span{Phase: "ring", Step: 8, Nanos: 1e12})
	return w
}

// computing gives every step of a timeline some work.
func (w workerTimeline) computing(work float64) workerTimeline {
	for _, s := range w.spans {
		if s.Phase == "forward" {
			s.Work = work
		}
	}
	return w
}

// alternating takes the odd steps from another timeline.
func (w workerTimeline) alternating(odd workerTimeline) workerTimeline {
	for i, s := range odd.spans {
		if s.Step%2 == 1 {
			w.spans[i] = s
		}
	}
	return w
}

func TestLimits(t *testing.T) {
	j := &pb.Job{StepsPerEpoch: 100, History: []*pb.EpochResult{{GlobalStep: 8, Seconds: 800}}}
	cut := func(spans int) workerTimeline {
		w := worker("b", 4, 0, 8, 1)
		w.spans = w.spans[spans:]
		return w
	}
	for name, c := range map[string]struct {
		a, b      workerTimeline
		seconds   float64
		limit     Limit
		straggler string
	}{
		"computing":      {worker("a", 4, 0, 8, 1), worker("b", 4, 0, 8, 1), 10, Computing, ""},
		"uneven lanes":   {worker("a", 2, 0, 8, 1), worker("b", 1, 0, 4, 5), 10, Computing, ""},
		"link":           {worker("a", 4, 0, 4, 5), worker("b", 4, 0, 4, 5), 10, Link, ""},
		"data":           {worker("a", 4, 0, 2, 7), worker("b", 4, 6, 2, 1), 10, Data, ""},
		"straggler":      {worker("a", 4, 0, 2, 7), worker("b", 4, 0, 8, 1), 10, Straggler, "b"},
		"lanes moved":    {worker("a", 7, 0, 8, 1), worker("b", 1, 0, 8, 1), 10, Straggler, "b"},
		"link and slow":  {worker("a", 4, 0, 1, 8), worker("b", 4, 0, 3, 6), 10, Link, "b"},
		"link and noise": {worker("a", 4, 0, 1, 98), worker("b", 4, 0, 3, 96), 100, Link, ""},
		"balanced texts": {worker("a", 4, 0, 8, 1).computing(70), worker("b", 4, 0, 8, 1).computing(10), 10, Straggler, "b"},
		"longer texts":   {worker("a", 4, 0, 2, 7).computing(10), worker("b", 4, 0, 8, 1).computing(40), 10, Computing, ""},
		"last in turns":  {worker("a", 4, 0, 2, 7).alternating(worker("a", 4, 0, 8, 1)), worker("b", 4, 0, 8, 1).alternating(worker("b", 4, 0, 2, 7)), 10, Computing, ""},
		"release 0.8":    {worker("a", 4, 0, 8, 1).computing(40), worker("b", 4, 0, 8, 1), 10, Computing, ""},
		"short timeline": {worker("a", 4, 0, 8, 1), cut(18), 10, Computing, ""},
		"no timeline":    {worker("a", 4, 0, 8, 1), cut(36), 100, Unknown, ""},
	} {
		for _, round := range []int64{1, 2} {
			got, err := timingOf(j, round, []workerTimeline{c.a, c.b})
			if err != nil || math.Abs(got.StepSeconds-c.seconds) > 1e-6 || got.Limit != c.limit || got.Straggler != c.straggler {
				t.Errorf("%s, rounds of %d: got %+v, %v", name, round, got, err)
			}
		}
	}
}

func TestSlowWorkerIsNamedIfOthersTakeItsWork(t *testing.T) {
	workers := []workerTimeline{worker("slow", 4, 0, 8, 1).computing(10)}
	for i := range 15 {
		workers = append(workers, worker(fmt.Sprint(i), 4, 0, 8, 1).computing(42))
	}
	got, err := timingOf(&pb.Job{StepsPerEpoch: 100, History: []*pb.EpochResult{{GlobalStep: 8}}}, 1, workers)
	if err != nil || got.Limit != Computing || got.Straggler != "slow" {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestSpeedupNeedsBothTimelines(t *testing.T) {
	for limits, want := range map[[2]Limit]float64{{Computing, Link}: 2, {Computing, Unknown}: 0, {Unknown, Link}: 0} {
		var r Report
		r.add(Trial{Timing: Timing{StepSeconds: 2, Limit: limits[0]}})
		r.add(Trial{Timing: Timing{StepSeconds: 1, Limit: limits[1]}})
		if got := r.Trials[1].Speedup; got != want {
			t.Errorf("%v: got %v, want %v", limits, got, want)
		}
	}
}

func TestWorkerCounts(t *testing.T) {
	if got := workerCounts([]float64{0, 0, 1, 1, 1, 1, 1, 1, 1, 1}); !slices.Equal(got, []int{3, 4, 8, 10}) {
		t.Errorf("got %v", got)
	}
}

func TestOnlyExactJobsMustAgree(t *testing.T) {
	for _, exact := range []bool{false, true} {
		r := Report{Exact: exact}
		for i, hash := range []string{"a", "a", "b", "a"} {
			r.add(Trial{WeightsSHA256: hash})
			if differ := i >= 2; r.HashesAgree == differ || (r.Err() != nil) != (differ && exact) {
				t.Errorf("%+v: %v", r, r.Err())
			}
		}
	}
}

func TestCoresAreTheLimit(t *testing.T) {
	ring := func(second string, wait float64) []placement.Worker {
		two := cost.Worker{Threads: 2}
		return []placement.Worker{
			{ID: "w1", Worker: two, Cores: placement.CoresOf("a", []int32{0, 1}, 0.1)},
			{ID: "w2", Worker: two, Cores: placement.CoresOf(second, []int32{0, 1}, wait)},
		}
	}
	for _, c := range []struct {
		ring        []placement.Worker
		found, want Limit
		says        string
	}{
		{ring("a", 0.1), Straggler, Straggler, ""},
		{ring("", 0.5), Straggler, Straggler, ""},
		{ring("a", 0.5), Link, Cores, "shared cores: w1, w2 run 4 threads on the same 2-core machine"},
		{ring("a", 0.5), Straggler, Cores, "shared cores"},
		{ring("b", 0.5), Straggler, Straggler, "busy cores: the threads of w2 wait for a CPU up to 50%"},
		{ring("b", 0.5), Computing, Cores, "busy cores: the threads of w2 wait for a CPU up to 50%"},
		{ring("b", 0.5), Link, Link, ""},
		{ring("a", 0.5), Data, Data, ""},
	} {
		timing := Timing{Limit: c.found, Straggler: "w2"}
		timing.checkCores(c.ring)
		if timing.Limit != c.want || !strings.HasPrefix(timing.Contention, c.says) {
			t.Errorf("%+v, want %s and %q", timing, c.want, c.says)
		}
		if shared := strings.HasPrefix(c.says, "shared cores"); shared != (timing.Straggler == "") {
			t.Errorf("%+v: the straggler must be cleared exactly if the workers share their cores", timing)
		}
	}
}
