package model

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The described job has the optimizer sgd, which would refuse these settings.
func TestDescribedGroupsHaveNoSettings(t *testing.T) {
	spec, err := job.Reader{}.Decode("job", []byte(`{name: a, epochs: 1, global_batch: 8, precision: mixed, data: {format: arrays, train: t, target: y},
model: [{dense: 1}], loss: mse, optimizer: adam, groups: [{match: 0.bias, lr_factor: 2, beta1: 0.5, schedule: linear}]}`), nil)
	if err != nil {
		t.Fatal(err)
	}
	text, err := describe(spec, 0)
	if s := string(text); err != nil || !strings.Contains(s, "lr_factor") || strings.Contains(s, "beta1") || strings.Contains(s, "linear") {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestExactConstantsNeedRelease07(t *testing.T) {
	for _, c := range [][3]string{{"mixed", "constant:exact:a", "0.7"}, {"int8", "constant:exact:a", "0.7"}, {"float32", "constant:exact:a", ""}, {"mixed", "constant:a", ""}} {
		spec, err := job.Decode("job", []byte(`{name: a, epochs: 1, global_batch: 8, precision: `+c[0]+`, data: {format: arrays, train: t, target: y},
model: [{dense: {units: 1, tensors: {weight: "`+c[1]+`"}}}], loss: mse, optimizer: adam}`), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := oldestReader(spec, &shard.Fit{}, &Provenance{}); got != c[2] {
			t.Errorf("%q: got %q", c, got)
		}
	}
}
