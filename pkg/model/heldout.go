package model

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// HeldOut holds the values that training fitted on its held-out records.
//
// Intervals calibrates predicted quantiles, and Temperature calibrates class probabilities. Both apply to all
// predictions. Threshold is a decision threshold, which applies only if Options.Threshold asks for it. Labels holds
// the thresholds of a multi-label classifier, which apply by default. Refitted records whether the weights were
// afterwards trained on the held-out records too.
type HeldOut = heldout.Result

// AutoThreshold is the value of Options.Threshold that selects the decision threshold which training chose.
const AutoThreshold = "auto"

// HeldOut returns the calibration and the threshold that training fitted on its held-out records. The caller must not
// modify the result.
func (m *Model) HeldOut() HeldOut { return m.parts.heldOut() }

func (p Parts) heldOut() HeldOut {
	if p.Provenance == nil || p.Provenance.HeldOut == nil {
		return HeldOut{}
	}
	return *p.Provenance.HeldOut
}

// threshold is the decision threshold of a binary classifier. The classifier predicts the given class whenever that
// class has at least the given probability, and otherwise the other class.
type threshold struct {
	class       int
	probability float64
}

// choose returns the class to predict. If t is nil, it returns the most likely class.
func (t *threshold) choose(likeliest int, probabilities []float64) int {
	switch {
	case t == nil:
		return likeliest
	case probabilities[t.class] >= t.probability:
		return t.class
	}
	return 1 - t.class
}

// setThresholds gives the model's first output its decision thresholds. text is the value of Options.Threshold.
func (p Parts) setThresholds(text string, heads []head) (err error) {
	h := &heads[0]
	if h.thresholds == nil || len(heads) > 1 {
		h.threshold, err = p.thresholdOf(text, heads)
		return err
	}

	stored := p.storedThresholds(h.labelNames())
	copy(h.thresholds, stored)
	switch {
	case text == AutoThreshold && stored == nil:
		return fmt.Errorf("cannot use the threshold auto, because %s has no tuned thresholds. Give a probability such as 0.3, "+
			"or train it again with tune_thresholds", p.Name)
	case text == AutoThreshold, text == "":
		return nil
	}
	if err := overrideThresholds(h.thresholds, h.labelNames(), text); err != nil {
		return fmt.Errorf("threshold %q: %w", text, err)
	}
	return nil
}

// Threshold returns the decision threshold of a binary classifier, as a class and the probability from which that class
// is predicted. It returns nil unless Options.Threshold has set one.
func (m *Model) Threshold() *Class {
	h := &m.heads[0]
	if h.threshold == nil {
		return nil
	}
	return &Class{Name: h.Classes[h.threshold.class], Probability: h.threshold.probability}
}

// thresholdOf parses the value of Options.Threshold into a decision threshold for a model with the given outputs. It
// returns nil if the value is empty.
func (p Parts) thresholdOf(text string, heads []head) (*threshold, error) {
	if text == "" {
		return nil, nil
	}
	classes, stored := heads[0].Classes, p.heldOut().Threshold
	if len(heads) > 1 || len(classes) != 2 {
		return nil, fmt.Errorf("%s: a threshold needs a model with a single output that is a binary or multi-label classifier; leave out the threshold", p.Name)
	}
	var class string
	number := text
	if i := strings.LastIndex(text, "="); i >= 0 {
		class, number = text[:i], text[i+1:]
	} else if stored == nil {
		return nil, fmt.Errorf("the threshold must be a class and a probability, such as %s=0.2, because %s has no tuned threshold. "+
			"A threshold is tuned only when a model is trained on a table with validation data", classes[1], p.Name)
	} else {
		class = stored.Class
		if text == AutoThreshold {
			number = fmt.Sprint(stored.Probability)
		}
	}
	probability, ok := parseProbability(number)
	if t := (&threshold{slices.Index(classes, class), probability}); ok && t.class >= 0 {
		return t, nil
	}
	return nil, fmt.Errorf("threshold %q: expected %s, a probability from 0 to 1, or CLASS=PROBABILITY; the classes are %q and %q",
		text, AutoThreshold, classes[0], classes[1])
}

// calibrate adjusts the predicted quantiles of one row of a batch in place, using the calibration that was fitted on
// held-out records. The quantiles of each predicted number must be sorted.
func (h *head) calibrate(values []float64, b *nn.Batch, row int) {
	if h.intervals == nil {
		return
	}
	n, columns := len(h.Quantiles), max(len(h.Columns), 1)
	scales := heldout.Scales(h.decoder, columns, h.scaled, b, row)
	for i := range len(values) / n {
		h.intervals.Apply(values[i*n:][:n], h.Quantiles, i/columns, scales[i%columns])
	}
}
