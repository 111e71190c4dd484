package nn

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
)

// metricCase holds records and their metrics by scikit-learn and SciPy: see testdata/metrics.py.
type metricCase struct {
	Cols, Classes int
	X, Y, Weights []float32
	Want          map[string]*float64 // nil if undefined
}

func metricCases(t *testing.T) (cases map[string]metricCase) {
	text, err := os.ReadFile("testdata/metrics.json")
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil {
		t.Fatal(err)
	}
	return cases
}

// job returns a dense layer on two lanes that learns too slowly to change its output. The options
// of the losses must not affect the metrics.
func (c metricCase) job(batch int) (Spec, Input) {
	spec, in := classSpec(2, layers(l("dense", "units", c.Cols))), classInput(c.Classes, c.Cols)
	spec.Optimizer, spec.Metrics = makeNode("sgd", "lr", 1e-25), nil
	spec.GlobalBatch, spec.StepsPerEpoch = batch, (len(c.Weights)+batch-1)/batch
	switch c.Classes {
	case 0:
		spec.Loss, in.Targets[0] = makeNode("mse"), Target{Kind: TargetValue, Shape: []int{c.Cols}}
	case 2:
		spec.Loss = makeNode("binary_cross_entropy", "positive_weight", 3.0)
	default:
		spec.Loss = makeNode("cross_entropy", "label_smoothing", 0.1)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Want)) {
		n := makeNode(name)
		last := strings.LastIndex(name, "_")
		if class, err := strconv.Atoi(name[last+1:]); err == nil {
			n = makeNode(name[:last], "class", class)
		} else if name == "top_k" {
			n = makeNode(name, "k", 2)
		}
		spec.Metrics = append(spec.Metrics, n)
	}
	return spec, in
}

// batches cuts the records into steps.
func (c metricCase) batches(batch int) (all []*Batch) {
	for from := 0; from < len(c.Weights); from += batch {
		to := min(from+batch, len(c.Weights))
		b := &Batch{Step: len(all), Lanes: []int{0, 1}, Rows: []int{0, (to - from) / 2, to - from}, Weights: c.Weights[from:to], Inputs: []Column{{F32: c.X[from*c.Cols : to*c.Cols]}},
			Targets: []Column{{}}}
		if c.Classes == 0 {
			b.Targets[0].F32 = c.Y[from*c.Cols : to*c.Cols]
		}
		for r := from; c.Classes > 0 && r < to; r++ {
			b.Targets[0].I32 = append(b.Targets[0].I32, int32(c.Y[r]))
		}
		all = append(all, b)
	}
	return all
}

// identity returns a trainer whose output is its input.
func (c metricCase) identity(t *testing.T, plan *Plan) *Trainer {
	tr := newTrainer(t, plan, len(c.Weights), 2)
	clear(tr.params.Flat)
	for i := range c.Cols {
		tr.ParamTensors()[0].F32[i*c.Cols+i] = 1
	}
	return tr
}

func (c metricCase) check(t *testing.T, where, name string, got float64) {
	t.Helper()
	want, ok := c.Want[name]
	switch {
	case !ok || want == nil && !math.IsNaN(got):
		t.Errorf("%s: %s is %v, want undefined", where, name, got)
	case want != nil && !(math.Abs(got-*want) <= 2e-6*max(1, math.Abs(*want))):
		t.Errorf("%s: %s is %v, want %v", where, name, got, *want)
	}
}

// trainEpoch trains on batches, in rounds of three with local steps. With resume, it continues after
// every commit from a checkpoint, on one rank and on two in turn.
func trainEpoch(t *testing.T, tr *Trainer, in Input, batches []*Batch, resume bool) Outcome {
	ranks, lanes := []*Trainer{tr}, [][]int{{0, 1}}
	for steps := range slices.Chunk(batches, max(tr.plan.g.Local.Steps, 1)) {
		if tr.Replicas() != nil {
			trainRound(t, in, ranks, lanes, steps)
		} else {
			var parts []*Batch
			for _, own := range lanes {
				parts = append(parts, pick(in, steps[0], own...))
			}
			if _, _, err := step(ranks, parts); err != nil {
				t.Fatal(err)
			}
		}
		if !resume {
			continue
		}
		saved := ranks[len(ranks)-1].Checkpoint()
		ranks, lanes = nil, [][][]int{{{0}, {1}}, {{0, 1}}}[len(lanes)-1]
		for range lanes {
			ranks = append(ranks, newTrainer(t, tr.plan, tr.plan.g.Spec.GlobalBatch, 2))
			if err := ranks[len(ranks)-1].SetState(saved); err != nil {
				t.Fatal(err)
			}
		}
	}
	return ranks[0].EpochResult()
}

func TestEpochMetricsAreThoseOfScikitLearn(t *testing.T) {
	for name, c := range metricCases(t) {
		for _, batch := range []int{2, 22, 150} {
			plain, in := c.job(batch)
			quantized := plain
			quantized.GradientBits = 8
			for mode, spec := range map[string]Spec{"plain": plain, "int8": quantized, "local steps": localSpec(plain)} {
				where, plan := fmt.Sprintf("%s, batch %d, %s", name, batch, mode), mustPlan(t, spec, in)
				o := trainEpoch(t, c.identity(t, plan), in, c.batches(batch), false)
				for i, metric := range plan.MetricNames() {
					c.check(t, where, metric, o.Metrics[i])
				}
				if o.Records != len(c.Weights) || !graph.Finite(o.Loss) {
					t.Errorf("%s: loss %v of %d records", where, o.Loss, o.Records)
				}
				if batch != 22 {
					continue
				}
				if resumed := trainEpoch(t, c.identity(t, plan), in, c.batches(batch), true); fmt.Sprint(resumed) != fmt.Sprint(o) {
					t.Errorf("%s: %v through checkpoints, want %v", where, resumed, o)
				}
			}
		}
	}
}

func TestEvaluationIsThatOfScikitLearn(t *testing.T) {
	for name, c := range metricCases(t) {
		spec, in := c.job(22)
		tr := c.identity(t, mustPlan(t, spec, in))
		confusion := tr.CountClasses()
		for _, b := range c.batches(22) {
			if err := tr.Evaluate(b); err != nil {
				t.Fatal(err)
			}
		}
		tr.EvalStats()
		_, metrics, err := tr.EvalResult()
		if err != nil {
			t.Fatal(err)
		}
		for i, metric := range tr.plan.MetricNames() {
			c.check(t, name, metric, metrics[i])
		}
		for class := range c.Classes {
			r := confusion.Rates(class)
			for metric, got := range map[string]float64{"precision": r.Precision, "recall": r.Recall, "f1": r.F1} {
				c.check(t, name+", confusion matrix", fmt.Sprint(metric, "_", class), got)
			}
		}
	}
}

// With masks and several outputs, an epoch gives what an evaluation of its records does. An output
// without targets is undefined.
func TestEpochOfSeveralOutputs(t *testing.T) {
	spec := taggerSpec(2)
	spec.Model, spec.Optimizer = slices.Delete(spec.Model, 1, 2), makeNode("sgd", "lr", 1e-25) // no dropout
	spec.Outputs[0].Metrics = []Node{makeNode("f1"), makeNode("perplexity")}
	spec.Outputs[1].Metrics = []Node{makeNode("r2"), makeNode("rmse")}
	tr := newTrainer(t, mustPlan(t, spec, taggerInput(4)), 6, 2)
	for _, scored := range []bool{true, false} {
		tr.ResetEpoch()
		tr.ResetEval()
		for s := range 5 {
			b := taggerBatch(s, 0, 1)
			if !scored || s == 2 {
				clear(b.Targets[1].Mask)
			}
			if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
				t.Fatal(err)
			}
			if err := tr.Evaluate(b); err != nil {
				t.Fatal(err)
			}
		}
		tr.EvalStats()
		loss, want, err := tr.EvalResult()
		o := tr.EpochResult()
		if err != nil || !(math.Abs(o.Loss-loss) < 1e-9) {
			t.Errorf("loss %v, want %v: %v", o.Loss, loss, err)
		}
		for i, name := range tr.plan.MetricNames() {
			if undefined := !scored && strings.HasPrefix(name, "score/"); math.IsNaN(o.Metrics[i]) != undefined || math.Abs(o.Metrics[i]-want[i]) > 1e-9 {
				t.Errorf("scored %v: %s is %v, in an evaluation %v", scored, name, o.Metrics[i], want[i])
			}
		}
	}
}

func TestDamagedEpochStatisticsAreRefused(t *testing.T) {
	c := metricCases(t)["rare class"]
	spec, in := c.job(22)
	tr := c.identity(t, mustPlan(t, spec, in))
	want := trainEpoch(t, tr, in, c.batches(22)[:1], false)
	state := tr.Checkpoint()
	last := &state[len(state)-1]
	for _, words := range [][]int32{nil, last.I32[:len(last.I32)-1], append(slices.Clone(last.I32), 0)} {
		last.I32 = words
		if err := tr.SetState(state); err == nil || fmt.Sprint(tr.EpochResult()) != fmt.Sprint(want) {
			t.Errorf("%d words: error %v, result %v", len(words), err, tr.EpochResult())
		}
	}
}

// In release 0.2, the state of a job with int8 gradients has four exponents for r2.
func TestReleasedExponentsOfR2(t *testing.T) {
	spec, in := metricCases(t)["columns"].job(22) // mae, r2, rmse
	spec.GradientBits = 8
	tr := newTrainer(t, mustPlan(t, spec, in), 22, 2)
	state := tr.State()
	state[slices.IndexFunc(state, func(s Tensor) bool { return s.Name == training.ExponentsName })] =
		Tensor{Name: training.ExponentsName, Shape: []int{11}, I32: []int32{1, 2, 3, 4, 5, 0, 0, 0, 0, 6, 7}}
	if err := tr.SetState(state); err != nil || !slices.Equal(tr.stats.Brief.Exponents, []int32{1, 2, 3, 4, 5, 6, 7}) {
		t.Errorf("exponents %v: %v", tr.stats.Brief.Exponents, err)
	}
}

// A metric that never has a value neither stops a job, nor lowers its rate, nor selects its model.
func TestUndefinedMetricDecidesNothing(t *testing.T) {
	spec := watched(map[string]any{"metric": "accuracy", "patience": 1}, makeNode("plateau", "metric", "accuracy", "patience", 1))
	tr := newTrainer(t, mustPlan(t, spec, classInput(3, 2, 5, 5)), 8, 2)
	for range 3 {
		if v := tr.Evaluated(1, []float64{math.NaN()}); v != (training.Verdict{}) || tr.monitor.Slowdown() != 1 || tr.monitor.Restored() != nil {
			t.Errorf("verdict %+v, learning rate times %v", v, tr.monitor.Slowdown())
		}
	}
}
