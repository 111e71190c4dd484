package bench

import (
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
)

// timedStep is one worker's part of a step: its all-reduces and all-gathers, and the computation between them. It is
// plain data, so one measurement can be stored, and predicted for any network.
type timedStep struct {
	// Operations holds the all-reduces of the forward and backward passes. Gathers holds the stages in which the
	// workers all-gather Muon's updates.
	Operations []ringOperation `json:"operations"`
	Gathers    []ringOperation `json:"gathers,omitempty"`
	// Update is the time of the optimizer's work that every worker does in full.
	Update time.Duration `json:"update"`
	// Groupings lists the ways to combine the operations, in the order in which real workers try them.
	Groupings []overlap.Grouping `json:"groupings"`
	Local     bool               `json:"local,omitempty"` // Local is true for a round of local steps.
}

// predict predicts the duration of the step on a network. Real workers try several ways of grouping their gradient
// buckets into all-reduces, and predict returns the fastest. Its second result is the time that the workers lose on
// those trials.
func (t timedStep) predict(net ringModel) (best predictedStep, trying time.Duration, err error) {
	update, err := t.predictUpdate(net)
	if err != nil {
		return best, 0, err
	}

	const trialSteps, hopeless = 4, 1.25 // These values match the trial rules of package overlap.
	var tried []time.Duration
	for _, g := range t.Groupings {
		s, err := net.Predict(grouped(t.Operations, g), 0)
		if err != nil {
			return s, 0, err
		}
		if tried == nil || s.Time < best.Time {
			best = s
		}
		tried = append(tried, s.Time)
		if s.Waiting.Seconds() > hopeless*best.Waiting.Seconds() && !t.Local {
			break
		}
	}
	for _, took := range tried {
		trying += trialSteps * (took - best.Time)
	}
	return predictedStep{best.Time + update.Time, best.Ring + update.Ring, best.Waiting + update.Waiting, best.Sent + update.Sent, best.Messages + update.Messages}, trying, nil
}

// predictUpdate predicts the optimizer update that follows the all-reduce. For Muon, it picks the fastest of three
// strategies: every worker computes the whole update, or the workers split it and all-gather the result at once, or
// they all-gather it in stages.
func (t timedStep) predictUpdate(net ringModel) (best predictedStep, err error) {
	if len(t.Gathers) == 0 {
		return predictedStep{Time: t.Update}, nil
	}
	atOnce := ringOperation{Gather: true}
	for _, stage := range t.Gathers {
		atOnce.After += stage.After
		atOnce.Numbers += stage.Numbers
	}

	best.Time = t.Update + atOnce.After*time.Duration(net.Workers)
	for _, way := range [][]ringOperation{{atOnce}, t.Gathers} {
		s, err := net.Predict(way, t.Update)
		if err != nil {
			return s, err
		}
		if s.Time < best.Time {
			best = s
		}
	}
	return best, nil
}

// grouped merges the all-reduces of a step according to the grouping g. The last operation of each group carries the
// whole group's data, and the other operations become empty. Bit-packed buckets come first in a group, and the unpacked
// ones are sent along with them.
func grouped(operations []ringOperation, g overlap.Grouping) []ringOperation {
	operations = slices.Clone(operations)
	part, held := 0, ringOperation{}
	for i := range operations {
		o := &operations[i]
		if o.Wait && i < len(operations)-1 {
			continue // An all-reduce that the worker waits for in the middle of the step is never grouped.
		}
		held.Numbers += o.Numbers
		if held.Packed == nil && o.Packed != nil {
			held.Packed = make([]float64, len(o.Packed))
		}
		for k := range held.Packed {
			if o.Packed != nil {
				held.Packed[k] += o.Packed[k]
			} else {
				held.Packed[k] += float64(4 * o.Numbers)
			}
		}
		o.Numbers, o.Packed = 0, nil
		if g[part] {
			o.Numbers, o.Packed = held.Numbers, held.Packed
			held = ringOperation{}
		}
		part++
	}
	return operations
}
