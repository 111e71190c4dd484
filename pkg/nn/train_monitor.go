package nn

import (
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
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

// These are the indices in a watch's state, which is part of the replicated state.
const (
	watchBest  = 0 // the best metric, two words
	watchSince = 2 // evaluations since the best one, or since the last drop of the learning rate
	watchSeen  = 3 // all evaluations that counted
	watchDrops = 4 // drops of the learning rate
	watchWords = 5
)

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

// Verdict is the consequence of an evaluation.
type Verdict struct {
	// Kept means that the evaluated parameters are now the model, because the job
	// restores the best and they are the best so far.
	Kept bool
	// Stop says why training should end now. It is empty if training should continue.
	Stop string
}

// monitor follows the evaluations of a training, for early stopping and for the plateau schedule.
// All that it holds is part of the replicated state.
type monitor struct {
	plan              *Plan
	slowing, stopping []int32     // the states of Plan.slow and Plan.stop; may be nil
	best              *Parameters // of the best evaluation; may be nil
}

func newMonitor(params *Parameters, mem *tensor.Arena) *monitor {
	p := params.plan
	m := &monitor{plan: p}
	if p.slow != nil {
		m.slowing = make([]int32, watchWords)
	}
	if p.stop != nil {
		m.stopping = make([]int32, watchWords)
	}
	if p.keepBest {
		m.best = params.variant(mem, mem.Float32(p.bufferSize))
	}
	return m
}

func (m *monitor) reset() {
	clear(m.slowing)
	clear(m.stopping)
	if m.best != nil {
		clear(m.best.flat)
		clear(m.best.flatBuffers)
	}
}

// record takes note of an evaluation of a model.
func (m *monitor) record(loss float64, metrics []float64, model *Parameters) (v Verdict) {
	if w := m.plan.slow; w != nil {
		w.see(m.slowing, loss, metrics)
		if w.exhausted(m.slowing) {
			m.slowing[watchSince] = 0
			m.slowing[watchDrops]++
		}
	}
	w := m.plan.stop
	if w == nil {
		return v
	}
	if w.see(m.stopping, loss, metrics) && m.best != nil {
		m.best.copyFrom(model)
		v.Kept = true
	}
	if w.exhausted(m.stopping) {
		v.Stop = w.explain(m.stopping)
	}
	return v
}

// restored returns the best parameters if the job restores them and there are some, otherwise nil.
func (m *monitor) restored() *Parameters {
	if m.best != nil && m.stopping[watchSeen] > 0 {
		return m.best
	}
	return nil
}

// slowdown returns the factor by which evaluations have lowered the learning rate.
func (m *monitor) slowdown() float64 {
	if m.slowing == nil {
		return 1
	}
	return m.plan.plateau.afterDrops(int(m.slowing[watchDrops]))
}

// tensors returns the monitor's part of the state, with or without frozen parameters.
func (m *monitor) tensors(frozen bool) (all []Tensor) {
	if m.slowing != nil {
		all = append(all, Tensor{Name: "schedule.plateau", Shape: []int{watchWords}, I32: m.slowing})
	}
	if m.stopping != nil {
		all = append(all, Tensor{Name: "early_stop", Shape: []int{watchWords}, I32: m.stopping})
	}
	if m.best != nil {
		all = append(all, m.best.named("best.", frozen)...)
	}
	return all
}
