package model

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/huggingface"
)

// Label is one label of a multi-label classifier. It is predicted if its probability is above Threshold.
type Label struct {
	Name      string
	Threshold float64
}

// Labels returns the labels of the model's first output, in the order of its values. It returns nil unless that output
// is a multi-label classifier.
func (m *Model) Labels() (all []Label) {
	h := &m.heads[0]
	for i, threshold := range h.thresholds {
		all = append(all, Label{Name: h.labelNames()[i], Threshold: threshold})
	}
	return all
}

// labelNames returns the labels of a multi-label output, and nil for other outputs. Several target columns with
// independent probabilities also count as labels.
func (h *head) labelNames() []string {
	if h.Labels == nil && h.loss == "binary_cross_entropy" && len(h.Columns) > 1 {
		return h.Columns
	}
	return h.Labels
}

// labels returns the labels of a multi-label output whose probability is above their threshold, most likely first. It
// returns nil for other outputs.
func (h *head) labels(probabilities []float64) []Class {
	if len(h.thresholds) != len(probabilities) {
		return nil
	}
	names, likely := h.labelNames(), []Class{}
	for i, p := range probabilities {
		if p > h.thresholds[i] {
			likely = append(likely, Class{Name: names[i], Probability: p})
		}
	}
	return OutputPrediction{Classes: likely}.Top(len(likely))
}

// storedThresholds returns the thresholds that training chose for the labels, or nil if it chose none. A Hugging Face
// folder that lockstep has exported has them in its configuration.
func (p Parts) storedThresholds(labels []string) (all []float64) {
	if chosen := p.heldOut().Labels; chosen != nil {
		return chosen.Of(labels)
	}
	if p.Provenance != nil || p.Job == nil || len(p.Job.Pretrained) != 1 || p.Job.Pretrained[0].Output != pretrained.Labels {
		return nil
	}

	listed, _ := p.Job.Pretrained[0].Config[huggingface.ThresholdsKey].([]any)
	for _, value := range listed {
		if threshold, ok := parseProbability(fmt.Sprint(value)); ok {
			all = append(all, threshold)
		}
	}
	if len(all) != len(labels) {
		return nil
	}
	return all
}

// overrideThresholds changes the thresholds of the labels as the value of Options.Threshold says.
func overrideThresholds(thresholds []float64, labels []string, text string) error {
	var item string
	for i, part := range slices.Collect(strings.SplitSeq(text, ",")) {
		item += part
		label, number, named := "", item, strings.Contains(item, "=")
		if named {
			at := strings.LastIndex(item, "=")
			label, number = item[:at], item[at+1:]
		}
		threshold, ok := parseProbability(number)
		at := max(slices.Index(labels, label), slices.Index(labels, strings.TrimSpace(label)))

		switch {
		case ok && named && at >= 0:
			thresholds[at] = threshold
		case ok && named:
			return fmt.Errorf("the model has no label %q (`lockstep eval` lists its labels)%s", label, suggest.DidYouMean(label, labels))
		case ok && i == 0:
			copy(thresholds, slices.Repeat([]float64{threshold}, len(labels)))
		default: // The comma may be part of a label.
			item += ","
			continue
		}
		item = ""
	}
	if item != "" {
		return errors.New("expected auto, a probability from 0 to 1, LABEL=PROBABILITY, or a list such as 0.3,LABEL=0.6")
	}
	return nil
}

func parseProbability(text string) (p float64, ok bool) {
	p, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	return p, err == nil && p >= 0 && p <= 1
}

// decisions returns the thresholds of an output in the form that an evaluation needs.
func (h *head) decisions() *metric.Decisions {
	switch t := h.threshold; {
	case t != nil && t.class == 1: // Predict class 1 also if its probability equals the threshold.
		return &metric.Decisions{Cutoffs: []float64{math.Nextafter(metric.Cutoffs(t.probability)[0], math.Inf(-1))}}
	case t != nil:
		return &metric.Decisions{Cutoffs: []float64{-metric.Cutoffs(t.probability)[0]}}
	case h.thresholds != nil && h.loss == "binary_cross_entropy" && h.Size == len(h.thresholds):
		return &metric.Decisions{Cutoffs: metric.Cutoffs(h.thresholds...), Labels: make([]metric.Counts, h.Size)}
	}
	return &metric.Decisions{}
}

// LabelScore holds the results of one label of a multi-label classifier, or their mean over all labels. A score that is
// undefined, such as the precision of a label that is never predicted, is 0, as in scikit-learn.
type LabelScore struct {
	Label
	Precision, Recall, F1 float64
	// Support is the number of records that have the label, or the sum of their weights. For a mean, it is the total
	// over all labels.
	Support float64
}

// LabelReport holds the results of a multi-label classifier.
type LabelReport struct {
	Labels []LabelScore
	// Micro is computed from the counts of all labels together. Macro is the unweighted mean of the labels' scores.
	Micro, Macro LabelScore
}

func newLabelReport(labels []Label, counts []metric.Counts) *LabelReport {
	if counts == nil {
		return nil
	}
	score := func(l Label, c metric.Counts) LabelScore {
		if c.Correct == 0 {
			return LabelScore{Label: l, Support: c.Actual}
		}
		return LabelScore{Label: l, Precision: c.Precision(), Recall: c.Recall(), F1: c.F1(), Support: c.Actual}
	}

	r, n := &LabelReport{}, float64(len(labels))
	var total metric.Counts
	for i, c := range counts {
		s := score(labels[i], c)
		r.Labels = append(r.Labels, s)
		r.Macro.Precision += s.Precision / n
		r.Macro.Recall += s.Recall / n
		r.Macro.F1 += s.F1 / n
		total = total.Plus(c)
	}
	r.Micro, r.Macro.Support = score(Label{}, total), total.Actual
	return r
}
