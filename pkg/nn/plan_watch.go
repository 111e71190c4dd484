package nn

import (
	"fmt"
	"math"
)

// watch follows one metric of the evaluations and notices when it stops improving. All
// ranks see the same sums over the lanes, so they reach the same conclusion in the same
// step.
type watch struct {
	name     string
	metric   int  // index in Plan.metrics; -1 for the loss
	higher   bool // higher is better
	delta    float64
	patience int
}

// watchFields returns the fields of a watch.
func watchFields(patience int, then string) []Field {
	return []Field{
		{Name: "metric", Type: TypeText, Default: "loss", Summary: "the metric to watch: the loss or one of the job's metrics, on the validation data or, without them, on the test data"},
		integer("patience", patience, "the number of evaluations in a row without improvement that "+then).min(1),
		number("min_delta", 0, "a smaller improvement than this does not count").min(0),
	}
}

// see records an evaluation and reports whether it is the best so far. An undefined metric is no
// improvement, and does not count at all until the metric has had a value.
func (w *watch) see(state []int32, loss float64, metrics []float64) bool {
	now, best := loss, getFloat(state[watchBest:], 0)
	if w.metric >= 0 {
		now = metrics[w.metric]
	}
	if math.IsNaN(now) && state[watchSeen] == 0 {
		return false
	}
	better := now < best-w.delta
	if w.higher {
		better = now > best+w.delta
	}
	if state[watchSeen] == 0 || math.IsNaN(best) && !math.IsNaN(now) {
		better = true
	}
	state[watchSeen]++
	state[watchSince]++
	if better {
		putFloats(state[watchBest:], []float64{now})
		state[watchSince] = 0
	}
	return better
}

// exhausted reports whether patience has run out.
func (w *watch) exhausted(state []int32) bool { return int(state[watchSince]) >= w.patience }

// explain says why patience has run out.
func (w *watch) explain(state []int32) string {
	than := "below"
	if w.higher {
		than = "above"
	}
	if w.delta > 0 {
		than = fmt.Sprintf("more than %v %s", w.delta, than)
	}
	return fmt.Sprintf("%s was never %s %.6g in the last %d evaluations", w.name, than, getFloat(state[watchBest:], 0), state[watchSince])
}

// EarlyStopFields returns the fields of Spec.EarlyStop.
func EarlyStopFields() []Field { return earlyStopEntry().Fields }

func earlyStopEntry() Entry {
	return Entry{Name: "early_stop", Fields: append(watchFields(3, "ends the job"),
		boolean("restore_best", true, "the model is that of the best evaluation instead of the last"))}
}

// These are the indices in a watch's state, which is part of the replicated state.
const (
	watchBest  = 0 // the best metric, two words
	watchSince = 2 // evaluations since the best one, or since the last drop of the learning rate
	watchSeen  = 3 // all evaluations that counted
	watchDrops = 4 // drops of the learning rate
	watchWords = 5
)
