package nn

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// localSpec gives a job local steps.
func localSpec(s Spec, fields ...any) Spec {
	n := makeNode(append([]any{"local_steps", "steps", 3}, fields...)...)
	s.LocalSteps = &n
	return s
}

// trainRound trains a round on several ranks, each with its lanes, and returns the outcome of
// rank 0.
func trainRound(t *testing.T, in Input, ranks []*Trainer, lanes [][]int, steps []*Batch) Outcome {
	t.Helper()
	err := together(ranks, func(rank int) error {
		r := ranks[rank].Replicas()
		r.ShareWith(ranks[rank].exec.run.Back.Share)
		for _, lane := range lanes[rank] {
			for _, b := range steps {
				if err := r.Step(pick(in, b, lane)); err != nil {
					return err
				}
			}
		}
		return r.Gradient(nil, nil)
	})
	if err != nil {
		t.Fatal(err)
	}
	stats := make([]int32, len(ranks[0].Replicas().Stats()))
	sums := make([]Bucket, len(ranks[0].Replicas().Buckets()))
	for _, tr := range ranks {
		addTo(stats, tr.Replicas().Stats())
		for i, b := range tr.Replicas().Buckets() {
			if sums[i].Int == nil {
				sums[i].Int = make([]int32, len(b.Int))
			}
			addTo(sums[i].Int, b.Int)
		}
	}
	var first Outcome
	for rank, tr := range ranks {
		copy(tr.Replicas().Stats(), stats)
		for i, b := range tr.Replicas().Buckets() {
			copy(b.Int, sums[i].Int)
		}
		o, err := tr.Replicas().Commit()
		if err != nil {
			t.Fatal(err)
		}
		o.Metrics = slices.Clone(o.Metrics)
		if rank == 0 {
			first = o
		} else if o.Loss != first.Loss || o.Records != first.Records || slices.Compare(o.Metrics, first.Metrics) != 0 {
			t.Fatalf("rank %d: %+v, rank 0: %+v", rank, o, first)
		}
	}
	return first
}

// The result of a round does not depend on which rank trains which lane, or in what order,
// however many bits its sums have.
func TestReplicasDoNotDependOnRanks(t *testing.T) {
	tier.Compute(t)
	for name, n := range tier.SampleKeys(t, tier.CI, 4, networks()) {
		if slices.ContainsFunc(mustPlan(t, n.spec, n.in).g.Nets, func(n graph.Network) bool { return n.Training.EMA > 0 }) {
			continue // refused
		}
		n.spec.Lanes, n.spec.GradientBits = 5, 4<<(len(name)%4)
		clusters := [][][]int{{{0, 1, 2, 3, 4}}, {{3, 1}, {0, 4, 2}}}
		plan := mustPlan(t, localSpec(n.spec), n.in)
		var want *Trainer
		for _, lanes := range clusters {
			var ranks []*Trainer
			for _, own := range lanes {
				ranks = append(ranks, newTrainer(t, plan, 4, len(own)))
			}
			for round := range 2 {
				steps := []*Batch{makeBatch(n.in, 3*round, 2, 3, 2, 2, 2), makeBatch(n.in, 3*round+1, 2, 2, 2, 3, 2), makeBatch(n.in, 3*round+2, 1, 1, 1, 0, 1)}
				if o := trainRound(t, n.in, ranks, lanes, steps); o.Records != 26 || math.IsNaN(o.Loss) {
					t.Fatalf("%s: %+v", name, o)
				}
			}
			if want == nil {
				want = ranks[0]
			}
			for _, r := range ranks {
				sameState(t, want, r)
			}
		}
	}
}

// A round moves the parameters towards the mean of what each lane learns alone.
func TestRoundFollowsTheMeanOfTheLanes(t *testing.T) {
	in := classInput(3, 4)
	spec := classSpec(2, layers(l("dense", "units", 5), l("tanh"), l("dense", "units", 3)))
	spec.Optimizer = makeNode("sgd", "lr", 0.1) // which keeps nothing
	const lr, momentum = 0.5, 0.8
	tr := newTrainer(t, mustPlan(t, localSpec(spec, "outer_lr", lr, "outer_momentum", momentum), in), 8, 2)
	alone := newTrainer(t, mustPlan(t, spec, in), 8, 2)
	want, velocity := slices.Clone(tr.params.Flat), make([]float64, len(tr.params.Flat))
	for round := range 3 {
		var steps []*Batch
		for s := range 3 {
			steps = append(steps, makeBatch(in, 3*round+s, 4, 3))
		}
		start, mean := slices.Clone(tr.params.Flat), make([]float64, len(tr.params.Flat))
		for lane := range 2 {
			alone.Init()
			copy(alone.params.Flat, start)
			for _, b := range steps {
				if _, _, err := step([]*Trainer{alone}, []*Batch{pick(in, b, lane)}); err != nil {
					t.Fatal(err)
				}
			}
			for i, w := range alone.params.Flat {
				mean[i] += float64(start[i]-w) / 2
			}
		}
		for i, d := range mean {
			velocity[i] = momentum*velocity[i] + d
			want[i] -= float32(lr * (d + momentum*velocity[i]))
		}
		trainRound(t, in, []*Trainer{tr}, [][]int{{0, 1}}, steps)
		for i, w := range tr.params.Flat {
			if math.Abs(float64(w-want[i])) > 1e-5 {
				t.Fatalf("round %d: parameter %d is %v, want %v", round, i, w, want[i])
			}
		}
		if got := int(tr.opt.Updates[0]); got != 3*(round+1) {
			t.Errorf("%d updates after round %d", got, round)
		}
	}
}

// The optimizer of a lane goes on with what the last round has taught it: rounds of one lane are
// ordinary steps.
func TestRoundsKeepTheOptimizer(t *testing.T) {
	in := inputOf(Value{Shape: []int{6}}, Target{Kind: TargetValue})
	spec := classSpec(1, layers(l("dense", "units", 1)))
	spec.Loss, spec.Metrics = makeNode("mse"), nil
	for _, optimizer := range []Node{makeNode("adam", "lr", 0.01), makeNode("lamb", "lr", 0.01), makeNode("sgd", "momentum", 0.9), makeNode("rmsprop", "centred", true), makeNode("adagrad", "lr_decay", 0.1),
		makeNode("lion"), makeNode("rmsprop", "momentum", 0.9)} {
		spec.Optimizer = optimizer
		plain := newTrainer(t, mustPlan(t, spec, in), 8, 1)
		local := newTrainer(t, mustPlan(t, localSpec(spec, "outer_lr", 1, "outer_momentum", 0), in), 8, 1)
		for round := range 4 {
			var steps []*Batch
			for s := range 3 {
				b := makeBatch(in, 3*round+s, 8)
				if _, _, err := step([]*Trainer{plain}, []*Batch{b}); err != nil {
					t.Fatal(err)
				}
				steps = append(steps, b)
			}
			trainRound(t, in, []*Trainer{local}, [][]int{{0}}, steps)
		}
		for i, w := range local.params.Flat {
			if math.Abs(float64(w-plain.params.Flat[i])) > 1e-5 {
				t.Errorf("%s: parameter %d is %v after rounds, %v after steps", optimizer.Kind, i, w, plain.params.Flat[i])
			}
		}
	}
}

// Trainer.Commit would train the job as if it had no local steps.
func TestTrainerRefusesToCommitLocalSteps(t *testing.T) {
	in := classInput(3, 4)
	tr := newTrainer(t, mustPlan(t, localSpec(classSpec(2, layers(l("dense", "units", 3)))), in), 8, 2)
	if err := tr.Gradient(makeBatch(in, 0, 4, 3), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := tr.Commit(); err == nil || !strings.Contains(err.Error(), "local_steps") || !strings.Contains(err.Error(), "lockstep.Train") {
		t.Errorf("Commit returns %v; want an error with the cause and the remedy", err)
	}
}

// A round that is discarded leaves no trace, wherever it stopped.
func TestRewind(t *testing.T) {
	in := classInput(3, 4)
	spec := localSpec(classSpec(2, layers(l("dense", "units", 5), l("batch_norm"), l("tanh"), l("dense", "units", 3))))
	plan := mustPlan(t, spec, in)
	tr, other := newTrainer(t, plan, 8, 2), newTrainer(t, plan, 8, 2)
	steps := []*Batch{makeBatch(in, 0, 4, 3), makeBatch(in, 1, 4, 3)}
	for _, x := range []*Trainer{tr, other} {
		trainRound(t, in, []*Trainer{x}, [][]int{{0, 1}}, steps)
	}
	r := tr.Replicas()
	for stop := range 5 {
		for i := range stop {
			if err := r.Step(pick(in, steps[i%2], i/2)); err != nil {
				t.Fatal(err)
			}
		}
		if stop == 4 {
			if err := r.Gradient(nil, nil); err != nil {
				t.Fatal(err)
			}
		}
		r.Rewind()
		sameState(t, other, tr)
	}
	for _, x := range []*Trainer{tr, other} {
		trainRound(t, in, []*Trainer{x}, [][]int{{0, 1}}, steps)
	}
	sameState(t, other, tr)
}

// Every rank notices that the parameters of one lane are no longer numbers.
func TestReplicaThatDiverges(t *testing.T) {
	in := inputOf(Value{Shape: []int{2}}, Target{Kind: TargetValue})
	spec := classSpec(2, layers(l("dense", "units", 1)))
	spec.Loss, spec.Metrics, spec.Optimizer = makeNode("mse"), nil, makeNode("sgd", "lr", 3e38)
	tr := newTrainer(t, mustPlan(t, localSpec(spec), in), 4, 2)
	b := makeBatch(in, 0, 2, 2)
	for i := range b.Targets[0].F32 {
		b.Targets[0].F32[i] = 1e6
	}
	if err := tr.Replicas().Step(pick(in, b, 0)); err != nil {
		t.Fatal(err)
	}
	if err := tr.Replicas().Gradient(nil, nil); !errors.Is(err, ErrNotFinite) {
		t.Errorf("error %v, want %v", err, ErrNotFinite)
	}
}

func TestWhatLocalStepsRefuse(t *testing.T) {
	in := classInput(3, 4)
	good := classSpec(2, layers(l("dense", "units", 3)))
	averaged, adadelta := good, good
	adadelta.Optimizer = makeNode("adadelta")
	averaged.Optimizer = makeNode("sgd", "ema", 0.9)
	for want, spec := range map[string]Spec{
		"adadelta does not work with optimizer_state":                 restartingSpec(adadelta),
		"sgd.ema: ema does not work with local_steps":                 localSpec(averaged),
		"`over` or local_steps":                                       localSpec(classSpec(2, layers(l("batch_norm", "over", "batch"), l("dense", "units", 3)))),
		"outer_momentum: expected a number of at least 0 and below 1": localSpec(good, "outer_momentum", 1),
	} {
		if _, err := NewPlan(spec, in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
	if tr := newTrainer(t, mustPlan(t, good, in), 1, 1); tr.Replicas() != nil {
		t.Error("a job without local steps has replicas")
	}
}

// No optimizer makes a weight jump, in any width, although the gradients within a tensor span more
// orders of magnitude than its sums can hold.
func TestRoundsBoundTheUpdates(t *testing.T) {
	tier.Compute(t)
	const lr, columns = 0.001, 40
	in := inputOf(Value{Shape: []int{columns}}, Target{Kind: TargetValue, Shape: []int{8}})
	spec := classSpec(2, layers(l("dense", "units", 8)))
	spec.Loss, spec.Metrics = makeNode("mse"), nil
	for _, optimizer := range [][]any{{"adam"}, {"adam", "weight_decay", 1e-6}, {"adam", "beta2", 0.9}, {"adamw"}, {"lamb"}, {"lion"}, {"adagrad"}, {"adadelta"},
		{"rmsprop"}, {"rmsprop", "centred", true}, {"rmsprop", "centred", true, "momentum", 0.5}, {"sgd", "momentum", 0.9}} {
		for _, spec.GradientBits = range []int{32, 16, 8, 4} {
			spec.Optimizer = makeNode(append(optimizer, "lr", lr)...)
			tr := newTrainer(t, mustPlan(t, localSpec(spec), in), 4, 2)
			jump := 0.0
			for round := range 40 {
				steps := []*Batch{makeBatch(in, 2*round, 4, 4), makeBatch(in, 2*round+1, 4, 4)}
				for _, b := range steps {
					for i := range b.Inputs[0].F32 {
						b.Inputs[0].F32[i] = float32(math.Ldexp(float64(b.Inputs[0].F32[i]), -i%columns/2))
					}
				}
				before := slices.Clone(tr.params.Flat)
				trainRound(t, in, []*Trainer{tr}, [][]int{{0, 1}}, steps)
				for i, w := range tr.params.Flat {
					jump = max(jump, math.Abs(float64(w-before[i])))
				}
			}
			if jump > 30*lr { // the first two steps of rmsprop with momentum can move a weight by 25 times the rate
				t.Errorf("%v, %d bits: a weight moved by %.0f times the learning rate in two steps", optimizer, spec.GradientBits, jump/lr)
			}
		}
	}
}
