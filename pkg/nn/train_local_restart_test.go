package nn

import (
	"errors"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// restartingSpec gives a job rounds of three steps, in each of which the optimizers restart.
func restartingSpec(s Spec) Spec { return localSpec(s, "optimizer_state", "restart") }

// A checkpoint, a move of lanes and a discarded round change no bit and no statistic, although the state
// leaves out what restarts.
func TestRestartingRoundsSurviveFailures(t *testing.T) {
	tier.Compute(t)
	for name, n := range tier.SampleKeys(t, tier.CI, 4, networks()) {
		if slices.ContainsFunc(mustPlan(t, n.spec, n.in).g.Nets, func(n graph.Network) bool { return n.Training.EMA > 0 }) {
			continue // refused
		}
		n.spec.Lanes, n.spec.GradientBits = 3, 4<<(len(name)%4)
		plan := mustPlan(t, restartingSpec(n.spec), n.in)
		calm, ranks := newTrainer(t, plan, 4, 3), []*Trainer{newTrainer(t, plan, 4, 2), newTrainer(t, plan, 4, 2)}
		for round, lanes := range [][][]int{{{0, 1}, {2}}, {{0, 1}, {2}}, {{0}, {1, 2}}} {
			var steps []*Batch
			for s := range 3 {
				steps = append(steps, makeBatch(n.in, 3*round+s, 2, 3, 2*(round%2)))
			}
			var err error
			switch round {
			case 1:
				ranks[1] = newTrainer(t, plan, 4, 2)
				err = ranks[1].SetState(ranks[0].Checkpoint())
			case 2:
				r := ranks[1].Replicas()
				r.ShareWith(nil)
				err = errors.Join(r.Step(pick(n.in, steps[0], 1)), r.Gradient(nil, nil))
				r.Rewind()
			}
			if err != nil {
				t.Fatal(name, err)
			}
			want := trainRound(t, n.in, []*Trainer{calm}, [][]int{{0, 1, 2}}, steps)
			if got := trainRound(t, n.in, ranks, lanes, steps); got.Loss != want.Loss || got.Records != want.Records || got.LocalRepeats != want.LocalRepeats {
				t.Fatalf("%s, round %d: %+v, want %+v", name, round, got, want)
			}
			sameState(t, calm, ranks[0])
			sameState(t, calm, ranks[1])
		}
	}
}

// If optimizers restart, a round sends one number per parameter, and zeros for the rows that no lane has looked
// up, in spite of weight decay. It allocates nothing.
func TestTrafficOfRestartingRounds(t *testing.T) {
	const rows, columns = 5000, 64
	spec, in, batch := pairsOfIDs(rows, columns, makeNode("adamw", "weight_decay", 0.1))
	spec.GradientBits = 8
	tr := newTrainer(t, mustPlan(t, restartingSpec(spec), in), 6, 1)
	r, steps := tr.Replicas(), []*Batch{pick(in, batch(0), 0), pick(in, batch(1), 0), pick(in, batch(2), 0)}
	var err error
	if allocs := alloctest.PerRun(3, func() {
		err = errors.Join(err, r.Step(steps[0]), r.Step(steps[1]), r.Step(steps[2]), r.Gradient(nil, nil))
		_, failed := r.Commit()
		err = errors.Join(err, failed)
	}); allocs > 0 || err != nil {
		t.Fatalf("a round allocates %v times: %v", allocs, err)
	}
	blocks := 0 // each parameter has its own
	for _, j := range tr.plan.g.Order {
		blocks += (tr.plan.g.Params[j].Size() + 63) / 64
	}
	if b := r.Buckets(); len(b) != 2 || len(b[0].Int) != 64*blocks || b[0].Bits != 8 || len(b[1].Int) > tr.plan.g.Trained/50 {
		t.Fatalf("%d buckets of %d and %d numbers, for %d parameters", len(b), len(b[0].Int), len(b[1].Int), tr.plan.g.Trained)
	}
	outer := r.Buckets()[0].Int
	if err := errors.Join(r.Step(steps[0]), r.Step(steps[1]), r.Step(steps[2]), r.Gradient(nil, nil)); err != nil {
		t.Fatal(err)
	}
	clean := slices.Clone(outer)
	for i := range outer {
		outer[i] = 1 << 20
	}
	if err := r.Gradient(nil, nil); err != nil || !slices.Equal(outer, clean) {
		t.Fatalf("a round depends on what the sums held before: %v", err)
	}
	for column := range 2 {
		sums := r.outerSums[column].Int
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
