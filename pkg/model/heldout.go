package model

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// HeldOut holds what training has learned from its held-out records: Intervals, the calibration of
// quantiles, and Temperature, that of classes, which all predictions have; Threshold, which Options.Threshold applies; and whether the
// weights were Refitted on those records afterwards.
type HeldOut = heldout.Result

// AutoThreshold is the value of Options.Threshold for the threshold that training chose.
const AutoThreshold = "auto"

// HeldOut returns what training has learned from its held-out records. It must not be changed.
func (m *Model) HeldOut() HeldOut { return m.parts.heldOut() }

func (p Parts) heldOut() HeldOut {
	if p.Provenance == nil || p.Provenance.HeldOut == nil {
		return HeldOut{}
	}
	return *p.Provenance.HeldOut
}

// threshold predicts one of two classes if its probability reaches a cutoff.
type threshold struct {
	class       int
	probability float64
}

// choose returns the class to predict. t may be nil.
func (t *threshold) choose(likeliest int, probabilities []float64) int {
	switch {
	case t == nil:
		return likeliest
	case probabilities[t.class] >= t.probability:
		return t.class
	}
	return 1 - t.class
}

// thresholdOf parses Options.Threshold for the heads of the model.
func (p Parts) thresholdOf(text string, heads []head) (*threshold, error) {
	if text == "" {
		return nil, nil
	}
	classes, stored := heads[0].Classes, p.heldOut().Threshold
	if len(heads) > 1 || len(classes) != 2 {
		return nil, fmt.Errorf("%s: a threshold needs a model with one output of two classes; leave it out", p.Name)
	}
	var class string
	number := text
	if i := strings.LastIndex(text, "="); i >= 0 {
		class, number = text[:i], text[i+1:]
	} else if stored == nil {
		return nil, fmt.Errorf("%s has no threshold of its own, which takes a table with validation data; give a class and a probability, such as %s=0.2", p.Name, classes[1])
	} else if class = stored.Class; text == AutoThreshold {
		number = fmt.Sprint(stored.Probability)
	}
	probability, err := strconv.ParseFloat(number, 64)
	if t := (&threshold{slices.Index(classes, class), probability}); err == nil && t.class >= 0 && probability >= 0 && probability <= 1 {
		return t, nil
	}
	return nil, fmt.Errorf("threshold %q: expected %s, a probability from 0 to 1, or CLASS=PROBABILITY; the classes are %q and %q",
		text, AutoThreshold, classes[0], classes[1])
}

// calibrate calibrates the sorted quantiles of a row of b.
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
