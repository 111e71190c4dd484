package heldout

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestTemperatureOfValidationRecords(t *testing.T) {
	records := func(n, class int, weight float64) []example {
		return slices.Repeat([]example{{class: class, weight: weight, logits: []float64{math.Log(81), 0}}}, n)
	}
	for name, c := range map[string]struct {
		all              []example
		prior, low, high float64
	}{
		"odds of 3, not 81":  {append(records(3000, 0, 1), records(1000, 1, 1)...), 1, 3.9, 4},
		"the same by weight": {append(records(2000, 0, 1.5), records(2000, 1, 0.5)...), 1, 3.9, 4},
		"ten, all right":     {records(10, 0, 1), 1, 0.9, 1},
		"one, wrong":         {records(1, 1, 1), 1, 1.2, 1.6},
		"none":               {nil, 5, 4.99, 5.01},
	} {
		if got := fitTemperature(c.all, c.prior); !(got >= c.low && got <= c.high) {
			t.Errorf("%s: the temperature is %v, want %v to %v", name, got, c.low, c.high)
		}
	}
}

// The network has memorized its records. Its confidence must follow from how far apart the classes were before.
func TestProbeTellsEasyFromHard(t *testing.T) {
	for _, c := range []struct{ distance, noise, low, high float64 }{{20, 1, 0.99, 0.998}, {3, 1, 0.85, 0.97}, {0, 1, 0.69, 0.77}, {0, 0, 0.69, 0.71}} {
		random, all := rand.New(rand.NewPCG(1, 1)), make([]example, 100)
		for i := range all {
			e := example{class: i % 2, logits: make([]float64, 2), features: make([]float64, 20)}
			for k := range e.features {
				e.features[k] = c.noise * random.NormFloat64()
			}
			e.features[0] += c.distance * float64(e.class)
			e.logits[e.class], all[i] = 20, e
		}
		if p, _ := all[0].at(probeTemperature(all, probeError(all, 0))); !(p >= c.low && p <= c.high) {
			t.Errorf("%+v: the confidence is %v", c, p)
		}
		for _, e := range all {
			e.logits[e.class] = 0.1
		}
		if got := probeTemperature(all, probeError(all, 0)); got != 1 {
			t.Errorf("%+v: a network in doubt gets the temperature %v", c, got)
		}
	}
}

func TestUnusableExamplesAreLeftOut(t *testing.T) {
	e := examples{classes: 2, words: make([]int32, 16)}
	b := &nn.Batch{Weights: []float32{5, 0, 1, 1}, Targets: []nn.Column{{I32: []int32{1, 0, 0, 0}, Mask: []float32{1, 1, 0, 1}}}}
	for row, logit := range []float32{1, 1, 1, float32(math.NaN())} {
		e.put(row, b, row, []float32{0, logit}, nil)
	}
	if all := e.all(); len(all) != 1 || all[0].class != 1 || all[0].weight != 1 {
		t.Errorf("the examples are %+v", all)
	}
}

func TestSeenValidationRecordsAddNoConfidence(t *testing.T) {
	memorized := slices.Repeat([]example{{weight: 1, logits: []float64{1, 0}}}, 100)
	for _, seen := range []bool{false, true} {
		if got := (&Job{SeenValidation: seen}).temperatureOf(nil, memorized).Value; (got == 1) != seen {
			t.Errorf("seen %t: the temperature is %v", seen, got)
		}
	}
}

func TestWhichJobsAreProbed(t *testing.T) {
	const text = "name: a\ndata: {format: images, train: a, size: 160}\nmodel: [flatten, {dense: {units: 4, name: body}}, {dense: {name: head}}]\n" +
		"loss: cross_entropy\noptimizer: sgd\nglobal_batch: 8\nlanes: 1\nepochs: 1\ncalibrate: true\n"
	for set, want := range map[string]bool{
		"augment=[flip]":  true,
		"augment=[mixup]": false,
		"loss=null;outputs=[{from: head, loss: {cross_entropy: {ignore: 0}}}]": false,
		"model[1].dense.units=8000":                                            true,
		"groups=[{match: ['body.*'], lr_factor: 0}]":                           true,
		"model[1].dense.units=8000;groups=[{match: ['body.*'], lr_factor: 0}]": false,
	} {
		spec, err := job.Decode("job.yaml", []byte(text), strings.Split(set, ";"))
		if err != nil {
			t.Fatal(err)
		}
		image := []nn.Feature{{Name: "input", Value: nn.Value{Shape: []int{3, 160, 160}}}}
		plan, err := spec.CheckInput(nn.Input{Features: image, Targets: []nn.Target{{Kind: nn.TargetClass, Classes: 3}}}, 1)
		if err != nil || (&Job{Spec: spec, Plan: plan, Train: &shard.Manifest{Records: 8}}).EstimatesError() != want {
			t.Errorf("%s: want %t; %v", set, want, err)
		}
	}
}
