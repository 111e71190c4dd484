package nn

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
)

// delayedSpec gives a job rounds of three steps, the last two of which overlap with the all-reduce.
func delayedSpec(s Spec) Spec { return localSpec(s, "optimizer_state", "restart", "delay", 2) }

// roundOf returns the three batches of a round.
func roundOf(in Input, round int, rows ...int) (steps []*Batch) {
	for s := range 3 {
		steps = append(steps, makeBatch(in, 3*round+s, rows...))
	}
	return steps
}

// A round applies the mean of the lanes' heads and of the tails of the round before. The last one applies its tails too.
func TestDelayedRoundsFollowTheMeanOfTheLanes(t *testing.T) {
	in := classInput(3, 4)
	spec := classSpec(2, layers(l("dense", "units", 5), l("tanh"), l("dense", "units", 3)))
	spec.Optimizer = makeNode("sgd", "lr", 0.1)
	tr, alone := newTrainer(t, mustPlan(t, delayedSpec(spec), in), 8, 2), newTrainer(t, mustPlan(t, spec, in), 8, 2)
	want, unsent := slices.Clone(tr.params.Flat), make([]float32, len(tr.params.Flat))
	for round := range 4 {
		steps, last, start := roundOf(in, round, 4, 3), round == 3, slices.Clone(want)
		for i := range want {
			want[i], unsent[i] = want[i]+unsent[i], 0
		}
		for lane := range 2 {
			alone.Init()
			copy(alone.params.Flat, start)
			for s, b := range steps {
				before, to := slices.Clone(alone.params.Flat), map[bool][]float32{true: want, false: unsent}[s == 0 || last]
				if _, _, err := step([]*Trainer{alone}, []*Batch{pick(in, b, lane)}); err != nil {
					t.Fatal(err)
				}
				for i, w := range alone.params.Flat {
					to[i] += (w - before[i]) / 2
				}
			}
		}
		if o := overlapRound(t, in, []*Trainer{tr}, [][]int{{0, 1}}, nil, steps, last); o.Records != 21 {
			t.Errorf("round %d has %d records", round, o.Records)
		}
		for i, w := range tr.params.Flat {
			if math.Abs(float64(w-want[i])) > 1e-5 {
				t.Fatalf("round %d: parameter %d is %v, want %v", round, i, w, want[i])
			}
		}
	}
}

// Ranks that keep their tails, and ranks that replay them after a checkpoint, a move of their lanes or a
// discarded round, get the same bits and statistics.
func TestReplaysChangeNoBit(t *testing.T) {
	for name, n := range networks() {
		if slices.ContainsFunc(mustPlan(t, n.spec, n.in).g.Nets, func(n graph.Network) bool { return n.Training.EMA > 0 }) {
			continue // refused
		}
		n.spec.Lanes, n.spec.GradientBits = 3, 4<<(len(name)%4)
		plan := mustPlan(t, delayedSpec(n.spec), n.in)
		calm, ranks := newTrainer(t, plan, 4, 3), []*Trainer{newTrainer(t, plan, 4, 2), newTrainer(t, plan, 4, 2)}
		var before []*Batch
		for round, lanes := range [][][]int{{{0, 1}, {2}}, {{0, 1}, {2}}, {{1, 0}, {2}}, {{0}, {1, 2}}} {
			steps := roundOf(n.in, round, 2, 3, 2*(round%2))
			switch round {
			case 1:
				ranks[1] = newTrainer(t, plan, 4, 2)
				if err := ranks[1].SetState(ranks[0].Checkpoint()); err != nil {
					t.Fatal(name, err)
				}
			case 2:
				ranks[1].Replicas().ShareWith(nil)
				if err := computeRound(ranks[1].Replicas(), n.in, lanes[1], before, steps, false); err != nil {
					t.Fatal(name, err)
				}
				ranks[1].Replicas().Rewind()
			}
			want := overlapRound(t, n.in, []*Trainer{calm}, [][]int{{0, 1, 2}}, nil, steps, round == 3)
			if got := overlapRound(t, n.in, ranks, lanes, before, steps, round == 3); got.Loss != want.Loss || got.Records != want.Records || got.LocalRepeats != want.LocalRepeats {
				t.Fatalf("%s, round %d: %+v, want %+v", name, round, got, want)
			}
			sameState(t, calm, ranks[0])
			sameState(t, calm, ranks[1])
			before = steps
		}
	}
}

// A caller that does not know of the delay would lose the tails.
func TestDelayedRoundsNeedOverlap(t *testing.T) {
	in := classInput(3, 4)
	tr := newTrainer(t, mustPlan(t, delayedSpec(classSpec(1, layers(l("dense", "units", 3)))), in), 4, 1)
	overlapRound(t, in, []*Trainer{tr}, [][]int{{0}}, nil, roundOf(in, 0, 4), false)
	if err := tr.Replicas().Step(makeBatch(in, 3, 4)); err == nil || !strings.Contains(err.Error(), "Overlap") {
		t.Errorf("error %v, want one that names Overlap", err)
	}
}

// If optimizers restart, a round sends one number per parameter, and zeros for the rows that no lane has looked
// up, in spite of weight decay. It allocates nothing.
func TestTrafficOfRestartingRounds(t *testing.T) {
	const rows, columns = 5000, 64
	spec, in, batch := pairsOfIDs(rows, columns, makeNode("adamw", "weight_decay", 0.1))
	spec.GradientBits = 8
	tr := newTrainer(t, mustPlan(t, delayedSpec(spec), in), 6, 1)
	r, lanes, steps := tr.Replicas(), []int{0}, []*Batch{pick(in, batch(0), 0), pick(in, batch(1), 0), pick(in, batch(2), 0)}
	var err error
	rest := func() error { return errors.Join(r.Step(steps[1]), r.Step(steps[2])) }
	if allocs := alloctest.PerRun(3, func() {
		r.Overlap(lanes, 3, false, rest)
		err = errors.Join(err, r.Step(steps[0]), r.Gradient(nil, nil))
		_, failed := r.Commit()
		err = errors.Join(err, failed)
	}); allocs > 0 || err != nil {
		t.Fatalf("a round allocates %v times: %v", allocs, err)
	}
	if b := r.Buckets(); len(b) != 2 || len(b[0].Int) != tr.plan.g.Trained || b[0].Bits != 8 || len(b[1].Int) > tr.plan.g.Trained/50 {
		t.Fatalf("%d buckets of %d and %d numbers, for %d parameters", len(b), len(b[0].Int), len(b[1].Int), tr.plan.g.Trained)
	}
	for column := range 2 {
		sums := r.outerOf(&tr.plan.g.Params[column]).Int
		for row := range rows {
			used := slices.ContainsFunc(steps, func(b *Batch) bool { return looksUp(b, column, row) })
			if sent := slices.ContainsFunc(sums[row*columns:][:columns], func(q int32) bool { return q != 0 }); sent != used {
				t.Fatalf("row %d of table %d: sent %t, looked up %t", row, column, sent, used)
			}
		}
	}
}

// looksUp reports whether a batch of pairsOfIDs has an id in a column.
func looksUp(b *Batch, column, id int) bool {
	for ids := b.Input(0).I32; column < len(ids); column += 2 {
		if int(ids[column]) == id {
			return true
		}
	}
	return false
}
