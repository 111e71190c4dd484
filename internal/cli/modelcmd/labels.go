package modelcmd

import (
	"fmt"
	"io"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// labelsView holds the results of a multi-label classifier in the output of eval --json.
type labelsView struct {
	Labels []labelView `json:"labels,omitempty"`
	Micro  *labelView  `json:"micro,omitempty"`
	Macro  *labelView  `json:"macro,omitempty"`
}

// labelView holds the results of one label, or their mean. A mean has neither a label nor a threshold.
type labelView struct {
	Label     string   `json:"label,omitempty"`
	Threshold *float64 `json:"threshold,omitempty"`
	Precision float64  `json:"precision"`
	Recall    float64  `json:"recall"`
	F1        float64  `json:"f1"`
	Support   float64  `json:"support"`
}

func viewLabels(r *model.LabelReport) (v labelsView) {
	if r == nil {
		return v
	}
	view := func(s model.LabelScore, threshold *float64) labelView {
		return labelView{s.Name, threshold, s.Precision, s.Recall, s.F1, s.Support}
	}
	for _, s := range r.Labels {
		v.Labels = append(v.Labels, view(s, &s.Threshold))
	}
	v.Micro, v.Macro = new(view(r.Micro, nil)), new(view(r.Macro, nil))
	return v
}

// printLabels prints the precision, recall, F1, support and threshold of each label, followed by their means.
func printLabels(out io.Writer, r *model.LabelReport) error {
	if r == nil {
		return nil
	}
	row := func(name string, s model.LabelScore, threshold string) []string {
		return []string{name, display.Number(s.Precision), display.Number(s.Recall), display.Number(s.F1), strconv.FormatFloat(s.Support, 'f', -1, 32), threshold}
	}
	rows := [][]string{{"label", "precision", "recall", "f1", "support", "threshold"}}
	for _, s := range r.Labels {
		rows = append(rows, row(s.Name, s, fmt.Sprint(s.Threshold)))
	}
	return display.Table(out, append(rows, row("micro mean", r.Micro, "-"), row("macro mean", r.Macro, "-")))
}

// printThreshold prints the decision threshold of a binary classifier, if one applies.
func printThreshold(out io.Writer, t *model.Class) {
	if t != nil {
		fmt.Fprintf(out, "threshold %v for %q\n", t.Probability, t.Name)
	}
}

// thresholdView holds the decision threshold of a binary classifier in the output of eval --json.
type thresholdView struct {
	Class       string  `json:"class"`
	Probability float64 `json:"probability"`
}

func viewThreshold(t *model.Class) *thresholdView {
	if t == nil {
		return nil
	}
	return &thresholdView{t.Name, t.Probability}
}
