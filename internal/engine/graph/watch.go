package graph

import (
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// watch tracks one metric over the evaluations of a training, and detects when it stops improving. All ranks see the
// same evaluation results, so they reach the same conclusion in the same step.
type watch struct {
	name     string
	metric   int  // index in Plan.Metrics; -1 for the loss
	Higher   bool // whether a higher value of the metric is better
	delta    float64
	patience int
}

// watchFields returns the job file fields that early stopping and the plateau schedule have in common. The second
// argument is text for their documentation, and describes what happens when patience runs out.
func watchFields(patience int, then string) []schema.Field {
	return []schema.Field{
		{Name: "metric", Type: schema.TypeText, Default: "loss", Summary: "the metric to watch, which is `loss` or one of the job's metrics. It is " +
			"measured on the validation set, or on the test set if there is no validation set"},
		schema.Integer("patience", patience, "the number of evaluations in a row without improvement that "+then).AtLeast(1),
		schema.Number("min_delta", 0, "an evaluation counts as an improvement only if it beats the best result by more than this").AtLeast(0),
	}
}

// See records the result of an evaluation in the watch's state array, and reports whether the result is the best so
// far. A metric that is NaN counts as no improvement. Evaluations before the metric's first defined value are ignored.
func (w *watch) See(state []int32, loss float64, metrics []float64) bool {
	now, best := loss, GetFloat(state[watchBest:], 0)
	if w.metric >= 0 {
		now = metrics[w.metric]
	}
	if math.IsNaN(now) && state[WatchSeen] == 0 {
		return false
	}
	better := now < best-w.delta
	if w.Higher {
		better = now > best+w.delta
	}
	if state[WatchSeen] == 0 || math.IsNaN(best) && !math.IsNaN(now) {
		better = true
	}
	state[WatchSeen]++
	state[WatchSince]++
	if better {
		PutFloats(state[watchBest:], []float64{now})
		state[WatchSince] = 0
	}
	return better
}

// Exhausted reports whether the metric has failed to improve for as many evaluations as the patience allows.
func (w *watch) Exhausted(state []int32) bool { return int(state[WatchSince]) >= w.patience }

// Explain returns a message for the user that states how long the metric has failed to improve.
func (w *watch) Explain(state []int32) string {
	than := "below"
	if w.Higher {
		than = "above"
	}
	if w.delta > 0 {
		than = fmt.Sprintf("more than %v %s", w.delta, than)
	}
	return fmt.Sprintf("%s was never %s %.6g in the last %d evaluations", w.name, than, GetFloat(state[watchBest:], 0), state[WatchSince])
}

// EarlyStopFields returns the fields of Spec.EarlyStop.
func EarlyStopFields() []schema.Field { return earlyStopEntry().Fields }

func earlyStopEntry() schema.Entry {
	return schema.Entry{Name: "early_stop", Fields: append(watchFields(3, "ends the job"),
		schema.Boolean("restore_best", true, "keeps the weights from the best evaluation as the final model, instead of the last weights"))}
}

// These are the indices into the state of a watch, an int32 array that is saved in checkpoints.
const (
	watchBest  = 0 // the best value of the metric, a float64 in two words
	WatchSince = 2 // evaluations since the best one, or since the last drop of the learning rate
	WatchSeen  = 3 // the number of evaluations so far, except those before the metric was first defined
	WatchDrops = 4 // the number of times that the learning rate was lowered
	WatchWords = 5
)
