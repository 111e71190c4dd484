package shard

import (
	"slices"
	"testing"
)

func TestStartAtContinuesTheOrder(t *testing.T) {
	for name, set := range map[string]func(*Sampler){
		"shuffled": func(*Sampler) {},
		"in lanes": (*Sampler).KeepLanes,
		"draws":    func(d *Sampler) { _ = d.SetEpochs(2, true, true) },
	} {
		whole, _ := ForRecords(106, 7, 3, 10)
		rest, _ := ForRecords(106, 7, 3, 10)
		set(whole)
		set(rest)
		if rest.StartAt(0, whole.StepsPerEpoch()) == nil || rest.StartAt(3, 2) != nil || rest.StepsPerEpoch() != whole.StepsPerEpoch()-2 {
			t.Fatalf("%s: %d steps are left", name, rest.StepsPerEpoch())
		}

		for step := range rest.StepsPerEpoch() {
			got, until := rest.WindowShards(0, step, 1)
			want, wantUntil := whole.WindowShards(3, step+2, 1)
			if !slices.Equal(rest.MicroBatch(nil, 0, step, 1), whole.MicroBatch(nil, 3, step+2, 1)) || !slices.Equal(got, want) || until+2 != wantUntil {
				t.Errorf("%s: step %d differs", name, step)
			}
		}
	}
}
