package nn

import "testing"

// Mixup mixes numeric targets in place, so their batches have Shares but no Others.
func TestOnlyMixedClassesNeedOthers(t *testing.T) {
	for loss, target := range map[string]Target{"mse": {Kind: TargetValue}, "cross_entropy": {Kind: TargetClass, Classes: 2}} {
		in, spec := inputOf(Value{Shape: []int{3}}, target), classSpec(1, layers(l("dense")))
		spec.Loss, spec.Metrics = makeNode(loss), nil
		b := makeBatch(in, 0, 2)
		b.Shares = []float32{0.5, 1}
		if err := newTrainer(t, mustPlan(t, spec, in), 2, 1).Gradient(b, nil); (err != nil) != (target.Kind == TargetClass) {
			t.Errorf("%s: error %v", loss, err)
		}
	}
}
