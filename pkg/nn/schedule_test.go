package nn

import (
	"math"
	"strings"
	"testing"
)

func TestSchedules(t *testing.T) {
	for _, c := range []struct {
		node  Node
		total int
		want  map[int]float64
	}{
		{makeNode("constant"), 40, map[int]float64{0: 1, 39: 1}},
		{makeNode("constant", "warmup", 4), 40, map[int]float64{0: 0.25, 1: 0.5, 3: 1, 4: 1}},
		{makeNode("step", "every", 2.0, "gamma", 0.5), 40, map[int]float64{0: 1, 19: 1, 20: 0.5, 40: 0.25}},
		{makeNode("exponential", "gamma", 0.9), 40, map[int]float64{9: 1, 10: 0.9, 30: 0.729}},
		{makeNode("cosine"), 40, map[int]float64{0: 1, 10: (1 + math.Sqrt2/2) / 2, 20: 0.5, 40: 0}},
		{makeNode("cosine", "hold", 0.5, "warmup", 10), 50, map[int]float64{0: 0.1, 10: 1, 30: 1, 40: 0.5, 50: 0}},
		{makeNode("cosine", "end", 0.1, "warmup", 10), 50, map[int]float64{0: 0.1, 10: 1, 30: 0.55, 50: 0.1}},
		{makeNode("linear", "warmup", 10), 50, map[int]float64{0: 0.1, 10: 1, 20: 0.75, 50: 0}},
		{makeNode("table", "factors", []any{1, 0.5}), 40, map[int]float64{0: 1, 19: 1, 20: 0.5, 99: 0.5}},
		{makeNode("table", "factors", []any{0, 1}, "at", []any{0, 4}, "length", 20), 40, map[int]float64{1: 0, 2: 0.25, 9: 1, 10: 0, 14: 0.5}},
		{makeNode("table", "factors", []any{0, 1}, "at", []any{0, 1 << 30}), 1 << 40, map[int]float64{1 << 39: 0.5}},
	} {
		spec := classSpec(1, layers(l("dense", "units", 2)))
		spec.Schedule = c.node
		s := mustPlan(t, spec, classInput(2, 3)).g.Sched
		for at, want := range c.want {
			if got := s.Factor(at, c.total); math.Abs(got-want) > 1e-14 {
				t.Errorf("%s %v at %d: %v, want %v", c.node.Kind, c.node.Fields, at, got, want)
			}
		}
	}
}

func TestMaxWarmup(t *testing.T) {
	for steps, want := range map[int]float64{1000: 0.02, 100: 0.05, 4: 1} {
		spec := classSpec(1, layers(l("dense", "units", 2)))
		spec.Schedule, spec.Steps = makeNode("constant", "warmup", 50, "max_warmup", 0.2), steps
		if got := mustPlan(t, spec, classInput(2, 3)).g.Sched.Factor(0, steps); got != want {
			t.Errorf("%d steps: the first has the factor %v, want %v", steps, got, want)
		}
	}
}

// A schedule ends with the last update, even if that is in the middle of an epoch.
func TestScheduleKnowsTheLastStep(t *testing.T) {
	in := classInput(3, 4)
	spec := classSpec(2, layers(l("dense", "units", 3)))
	spec.Schedule = makeNode("cosine")
	spec.Epochs, spec.StepsPerEpoch, spec.Steps = 1, 10, 4
	tr := newTrainer(t, mustPlan(t, spec, in), 8, 2)
	for s, want := range []float64{0.1, 0.1 * (1 + math.Sqrt2/2) / 2, 0.05} {
		got, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(in, s, 4, 4)})
		if err != nil || math.Abs(got.LR-want) > 1e-15 {
			t.Errorf("step %d: rate %v %v, want %v", s, got.LR, err, want)
		}
	}
}

func TestMistakesInTablesAndGroups(t *testing.T) {
	table := func(field string, value any) Node { return makeNode("table", "factors", []any{1, 0.5}, field, value) }
	for want, c := range map[string]Group{
		"no factor above 0":             {Schedule: makeNode("table", "factors", 0)},
		"`factors` has 2":               {Schedule: table("at", []any{0, 1, 2})},
		"has 1 at position 1":           {Schedule: table("at", []any{1, 2})},
		"has 0 at position 2":           {Schedule: table("at", []any{0, 0})},
		"span 2 intervals":              {Schedule: table("length", 1)},
		"support a momentum schedule":   {Schedule: table("momentum", []any{0.9, 0.8})},
		"of the whole job":              {Schedule: makeNode("plateau")},
		"with the optimizer sgd":        {Optimizer: map[string]float64{"beta1": 0.5}},
		"only if the optimizer has one": {Optimizer: map[string]float64{"momentum": 0.5}},
	} {
		spec, g := classSpec(1, layers(l("dense", "units", 2))), group(".*bias", 1, 1)
		g.Schedule, g.Optimizer = c.Schedule, c.Optimizer
		spec.Optimizer, spec.Groups = makeNode("sgd"), []Group{g}
		if _, err := NewPlan(spec, classInput(2, 3)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
