package nn

//lint:file-ignore SA1019 these tests cover the deprecated fields of records

import (
	"slices"
	"testing"
)

// Programs for earlier releases describe one input and one target without names, and train to the same bits.
func TestReleasedRecordsTrainAlike(t *testing.T) {
	classes, values := Target{Kind: TargetClass, Classes: 3}, Target{Kind: TargetValue, Shape: []int{3}}
	numbers := classSpec(2, layers(l("dense", "units", 2), l("tanh"), l("dense", "units", 3)))
	numbers.Loss, numbers.Metrics = makeNode("mse"), nil
	autoencoder := numbers
	autoencoder.Recipe = makeNode("autoencoder")
	for _, c := range []struct {
		spec     Spec
		old, now Input
	}{
		{numbers, Input{Shape: []int{3}, Target: values}, inputOf(Value{Shape: []int{3}}, values)},
		{autoencoder, Input{Shape: []int{3}}, inputOf(Value{Shape: []int{3}}, Target{})},
		{classSpec(2, layers(l("embedding", "dim", 4), l("sequence_pool"), l("dense"))), Input{Shape: []int{7}, Tokens: 8, Padded: true, Target: classes}, paddedInput(7)},
	} {
		old, now := newTrainer(t, mustPlan(t, c.spec, c.old), 16, 2), newTrainer(t, mustPlan(t, c.spec, c.now), 16, 2)
		for s := range 3 {
			b := makeBatch(c.now, s, 9, 7)
			x, y := b.Inputs[0], b.Targets[0]
			for tr, b := range map[*Trainer]*Batch{now: b, old: {Step: s, Lanes: b.Lanes, Rows: b.Rows, X: x.F32, Tokens: x.I32, Y: y.F32, Classes: y.I32}} {
				if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
					t.Fatal(err)
				}
			}
		}
		sameState(t, old, now)
	}
}

// Such programs replace X in the batches of a loader, which also have Inputs.
func TestDeprecatedFieldsTakePrecedence(t *testing.T) {
	tr := newTrainer(t, mustPlan(t, classSpec(1, layers(l("identity"))), classInput(2, 2)), 1, 1)
	got, err := tr.Predict(&Batch{X: []float32{1, 2}, Inputs: []Column{{F32: []float32{3, 4}}}}, 1)
	if err != nil || !slices.Equal(got, []float32{1, 2}) {
		t.Errorf("got %v, %v", got, err)
	}
}
