package model

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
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
