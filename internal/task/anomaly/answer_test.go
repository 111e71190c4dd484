package anomaly

import (
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/anomaly/detector"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
)

// sampledModel is a model whose scores have both parts.
type sampledModel struct{ task.Model }

func (sampledModel) HeldOut() heldout.Result {
	return heldout.Result{Anomalies: &detector.Scales{Sample: &detector.Sample{}}}
}

func TestAKeptColumnKeepsItsName(t *testing.T) {
	var names []string
	for _, f := range layout(sampledModel{}, answer.Request{Keep: []string{"distance"}}).Fields {
		names = append(names, f.Names()...)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains([]string{"distance", "distance_2", "residual"}, name) })
	if want := []string{"distance", "residual", "distance_2"}; !slices.Equal(names, want) {
		t.Errorf("columns %q, want %q", names, want)
	}
}
