package heldout

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
)

// labelled draws records whose labels are present with random, mostly low probabilities. predict turns the true
// probability of a label into the model's.
func labelled(seed uint64, records, labels int, predict func(label int, p float64) float64) (outputs, targets [][]float32) {
	random := rand.New(rand.NewPCG(seed, 1))
	for range records {
		y, target := make([]float32, labels), make([]float32, labels)
		for label := range y {
			p := math.Pow(random.Float64(), 6) * 0.7
			y[label] = float32(predict(label, p))
			if random.Float64() < p {
				target[label] = 1
			}
		}
		outputs, targets = append(outputs, y), append(targets, target)
	}
	return outputs, targets
}

func chooseFor(outputs, targets [][]float32) (t *LabelThresholds, names []string) {
	h := newLabelHistogram(len(outputs[0]))
	for i := range outputs {
		h.add(h.candidates, outputs[i], targets[i], 1)
	}
	for label := range outputs[0] {
		names = append(names, fmt.Sprint(label))
	}
	return h.choose(names), names
}

func microF1(outputs, targets [][]float32, thresholds []float64) float64 {
	var correct, total float64
	for i := range outputs {
		for label, y := range outputs[i] {
			actual := float64(targets[i][label])
			total += actual
			if float64(y) > thresholds[label] {
				correct += actual
				total++
			}
		}
	}
	return 2 * correct / total
}

func TestNoSingleThresholdIsBetter(t *testing.T) {
	withOwn := 0
	for seed := range uint64(20) {
		outputs, targets := labelled(seed, 200, 10, func(_ int, p float64) float64 { return p })
		chosen, names := chooseFor(outputs, targets)
		got := microF1(outputs, targets, chosen.Of(names))
		for percent := 1; percent < 100; percent++ {
			single := LabelThresholds{Common: float64(percent) / 100}
			if f1 := microF1(outputs, targets, single.Of(names)); f1 > got {
				t.Errorf("seed %d: %+v has the F1 %v, but %v has %v", seed, chosen, got, single.Common, f1)
			}
		}
		withOwn += min(len(chosen.Own), 1)
	}
	if withOwn > 2 {
		t.Errorf("%d of 20 calibrated models have a label with its own threshold", withOwn)
	}
}

func TestMiscalibratedLabelsGetTheirOwnThresholds(t *testing.T) {
	predict := func(label int, p float64) float64 {
		return map[int]float64{0: p / 10, 1: 0.3 + p}[label] + p*float64(min(label/2, 1))
	}
	chosen, names := chooseFor(labelled(1, 2000, 10, predict))
	if chosen.Of(names)[0] >= chosen.Common || chosen.Own["1"] < chosen.Common {
		t.Fatalf("got %+v, want a lower threshold for label 0 and a higher one for label 1", chosen)
	}

	if math.Abs(chosen.Common-0.27) > 0.07 {
		t.Errorf("got %+v, but the best threshold for the calibrated labels is 0.27", chosen)
	}

	outputs, targets := labelled(2, 2000, 10, predict)
	single := LabelThresholds{Common: chosen.Common}
	if got, rival := microF1(outputs, targets, chosen.Of(names)), microF1(outputs, targets, single.Of(names)); got < rival+0.01 {
		t.Errorf("the F1 on new records is %v, and with the common threshold %v", got, rival)
	}
}

func TestThresholdStaysAtOneHalfWithoutEvidence(t *testing.T) {
	nan := float32(math.NaN())
	for name, c := range map[string][2][]float32{
		"separable": {{0.9, 0.1}, {1, 0}},
		"no label":  {{0.9, 0.1}, {0, 0}},
		"diverged":  {{nan, nan}, {1, 0}},
	} {
		if got, _ := chooseFor([][]float32{c[0]}, [][]float32{c[1]}); got.Common != 0.5 || len(got.Own) > 0 {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
