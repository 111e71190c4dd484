package nn

import (
	"math"
	"strings"
	"testing"
)

// With equal outputs, softmax is uniform and the divergence is known.
func TestDivergence(t *testing.T) {
	in := inputOf(Value{Shape: []int{1}}, Target{Kind: TargetValue, Shape: []int{2}})
	spec := classSpec(1, layers(l("dense", "units", 2), l("softmax")))
	spec.Loss, spec.Metrics = makeNode("kl_divergence"), nil
	tr := newTrainer(t, mustPlan(t, spec, in), 2, 1)
	clear(tr.params.Flat)
	b := &Batch{Lanes: []int{0}, Rows: []int{0, 2}, Inputs: []Column{{F32: []float32{1, 1}}}, Targets: []Column{{F32: []float32{0.25, 0.75, 0, 1}}}}
	want := 0.25*math.Log(0.5) + 0.75*math.Log(1.5) + math.Log(2)
	if got := lossAt(t, tr, b); math.Abs(got-want) > 1e-6 {
		t.Errorf("divergence %v, want %v", got, want)
	}
	for i, want := range []float32{0.25, -0.25, 0.5, -0.5} {
		if got := tr.exec.run.Gradient(tr.plan.g.Judged().Logits, &tr.exec.run.Part.Batch)[i]; math.Abs(float64(got-want)) > 1e-6 {
			t.Errorf("gradient %d is %v, want %v", i, got, want)
		}
	}
	if y, err := tr.Predict(b, 2); err != nil || y[0] != 0.5 {
		t.Errorf("prediction %v, %v", y, err)
	}
}

// Class weights affect the loss but not the metrics. Metrics skip an ignored class.
func TestMetricsCountRecordsNotClassWeights(t *testing.T) {
	spec := classSpec(1, layers(l("dense", "units", 3)))
	spec.Loss = makeNode("cross_entropy", "class_weights", []any{1, 3.0, 1}, "ignore", 2)
	in := classInput(3, 1)
	tr := newTrainer(t, mustPlan(t, spec, in), 6, 1)
	clear(tr.params.Flat)
	tr.ResetEval()
	// With equal outputs every record is predicted as class 0.
	b := &Batch{Lanes: []int{0}, Rows: []int{0, 6}, Weights: []float32{1, 1, 1, 1, 2, 1}, Inputs: []Column{{F32: make([]float32, 6)}}, Targets: []Column{{I32: []int32{0, 1, 0, 2, 0, 2}}}}
	if err := tr.Evaluate(b); err != nil {
		t.Fatal(err)
	}
	tr.EvalStats()
	loss, metrics, err := tr.EvalResult()
	if err != nil || metrics[0] != 4.0/5 || math.Abs(loss-math.Log(3)) > 1e-6 {
		t.Errorf("loss %v, accuracy %v (%v), want %v and 0.8", loss, metrics, err, math.Log(3))
	}
}

// The loss and the gradient of a record mixed from two classes are the means for either
// class, weighted by their shares.
func TestMixedTargets(t *testing.T) {
	for _, loss := range []Node{makeNode("cross_entropy"), makeNode("cross_entropy", "label_smoothing", 0.1)} {
		spec := classSpec(1, layers(l("dense", "units", 4)))
		spec.Loss = loss
		tr := newTrainer(t, mustPlan(t, spec, classInput(4, 3)), 1, 1)
		batch := func(class, other int32, share float32) *Batch {
			return &Batch{Lanes: []int{0}, Rows: []int{0, 1}, Others: []int32{other}, Shares: []float32{share}, Inputs: []Column{{F32: []float32{1, -2, 0.5}}}, Targets: []Column{{I32: []int32{class}}}}
		}
		of := func(b *Batch) []float64 {
			numbers := []float64{lossAt(t, tr, b)}
			for _, v := range tr.exec.run.Gradient(tr.plan.g.Judged().Logits, &tr.exec.run.Part.Batch) {
				numbers = append(numbers, float64(v))
			}
			return numbers
		}
		first, second, both := of(batch(2, 2, 1)), of(batch(0, 1, 0)), of(batch(2, 1, 0.75))
		for i, got := range both {
			// All numbers are below 4; float32 rounds each to 2e-7 at most.
			if want := 0.75*first[i] + 0.25*second[i]; math.Abs(got-want) > 2e-6 {
				t.Errorf("%v: number %d is %v, want %v", loss.Fields, i, got, want)
			}
		}
	}
}

func TestMixedTargetsNeedALossForThem(t *testing.T) {
	in := classInput(4, 3)
	in.Targets[0].Mixed = true
	for _, loss := range []Node{makeNode("hinge"), makeNode("cross_entropy", "ignore", 1), makeNode("cross_entropy", "class_weights", []any{1, 1, 1, 1})} {
		spec := classSpec(1, layers(l("dense", "units", 4)))
		spec.Loss = loss
		if _, err := NewPlan(spec, in); err == nil || !strings.Contains(err.Error(), "mixup") {
			t.Errorf("%s %v: %v", loss.Kind, loss.Fields, err)
		}
	}
}

// Every metric has a unique name, which early stopping can follow.
func TestMetricNames(t *testing.T) {
	names := func(stop string, metrics ...Node) (*Plan, error) {
		spec := classSpec(1, layers(l("dense", "units", 3)))
		spec.Metrics, spec.Tested = metrics, true
		spec.EarlyStop = &Node{Kind: "early_stop", Path: "early_stop", Fields: map[string]any{"metric": stop}}
		return NewPlan(spec, classInput(3, 4))
	}
	for want, metrics := range map[string][]Node{
		"accuracy f1":              {makeNode("accuracy"), makeNode("f1", "class", 1)},
		"f1_0 f1_2 f1 recall":      {makeNode("f1", "class", 0), makeNode("f1", "class", 2.0), makeNode("f1"), makeNode("recall", "class", 1)},
		"top_k_5 accuracy top_k_2": {makeNode("top_k"), makeNode("accuracy"), makeNode("top_k", "k", int64(2))},
	} {
		list := strings.Fields(want)
		p, err := names(list[1], metrics...)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(p.MetricNames(), " "); got != want {
			t.Errorf("names %q, want %q", got, want)
		}
		if !p.g.Stop.Higher {
			t.Errorf("%s: lower is better", list[1])
		}
	}
	if _, err := names("loss", makeNode("f1"), makeNode("f1", "class", -1)); err == nil || !strings.Contains(err.Error(), "f1: f1 is listed twice; remove one") {
		t.Errorf("error %v", err)
	}
}

func TestDivergenceNeedsDistributions(t *testing.T) {
	spec := classSpec(1, layers(l("dense", "units", 1)))
	spec.Loss, spec.Metrics = makeNode("kl_divergence"), nil
	in := inputOf(Value{Shape: []int{1}}, Target{Kind: TargetValue})
	if _, err := NewPlan(spec, in); err == nil || !strings.Contains(err.Error(), "there is one output") {
		t.Errorf("one output: %v", err)
	}
	spec.Model, in.Targets[0].Shape = layers(l("dense", "units", 2)), []int{2}
	plan := mustPlan(t, spec, in)
	for _, c := range []struct {
		y  []float32
		ok bool
	}{{[]float32{0.33, 0.66}, true}, {[]float32{0.5, 0.2}, false}, {[]float32{1.5, -0.5}, false}, {[]float32{0, 0}, false}} {
		row, err := plan.CheckTargets(&Batch{Lanes: []int{0}, Rows: []int{0, 2}, Targets: []Column{{F32: append([]float32{0, 1}, c.y...)}}})
		if (err == nil) != c.ok || err != nil && row != 1 {
			t.Errorf("%v: row %d, %v", c.y, row, err)
		}
	}
	in.Targets[0].Low, in.Targets[0].High = -1.2, 1.7
	if _, err := NewPlan(spec, in); err == nil || !strings.Contains(err.Error(), "normalise_target=none") {
		t.Errorf("standardized targets: %v", err)
	}
}
