package bench_test

import (
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestPredict(t *testing.T) {
	tier.From(t, tier.CI)
	for _, o := range []bench.PredictOptions{
		{Workers: []int{1, 2, 64}},
		{Workers: []int{1, 2}, Gradients: "int8", GlobalBatch: 32, Computing: time.Second},
		{Workers: []int{1, 4}, LocalSteps: 20, Gradients: "int8", Lanes: 4},
		{Workers: []int{1, 2}, LocalSteps: 12, Gradients: "int4", Lanes: 2},
	} {
		var got []bench.PredictResult
		o.Models, o.Runs, o.Rank = []string{"mlp"}, 1, rankCommand
		o.Link.Rate = 1e9
		if err := bench.Predict(t.Context(), o, func(r any) { got = append(got, r.(bench.PredictResult)) }); err != nil {
			t.Fatal(err)
		}
		if len(got) != len(o.Workers) {
			t.Fatalf("%d records, want one for each of %v workers", len(got), o.Workers)
		}
		if one := got[0]; one.Efficiency != 1 || one.Waiting != 0 || one.SentBytes != 0 || one.RecordsPerSecond <= 0 {
			t.Errorf("one worker: %+v, want efficiency 1 and no waiting", one)
		}
		for _, r := range got[1:] {
			if o.Computing > 0 && r.StepSeconds < 1 {
				t.Errorf("%d workers: %+v, want a second of computing", r.Workers, r)
			}
			if r.SentBytes <= 0 || r.Ring <= 0 || r.StepSeconds < 8*r.SentBytes/1e9 || r.LinkUsed <= 0 || r.LinkUsed > 1 {
				t.Errorf("%d workers: %+v is faster than the links", r.Workers, r)
			}
		}
	}
}

func TestPredictRefuses(t *testing.T) {
	for _, o := range []bench.PredictOptions{
		{Models: []string{"none"}}, {Workers: []int{0}}, {Workers: []int{5000}}, {Gradients: "int7"}, {LocalSteps: -1},
		{Workers: []int{9}, Lanes: 8}, {Workers: []int{64}, GlobalBatch: 32},
	} {
		if err := bench.Predict(t.Context(), o, func(any) { t.Error("a record") }); err == nil {
			t.Errorf("%+v is accepted", o)
		}
	}
}
