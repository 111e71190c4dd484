package traincmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/workflow/crossval"
)

// foldLine formats the test results of one cross-validation fold as a line of text.
func foldLine(f *crossval.Fold, folds int) string {
	words := []string{fmt.Sprintf("fold %d/%d", f.Number, folds)}
	if f.TestRecords > 0 {
		words = append(words, fmt.Sprintf("%s training, %s test records", display.Thousands(f.TrainRecords), display.Thousands(f.TestRecords)))
	}
	words = append(words, "loss "+display.Number(float64(f.Loss)))
	for _, name := range slices.Sorted(maps.Keys(f.Metrics)) {
		words = append(words, name+" "+display.Number(float64(f.Metrics[name])))
	}
	return strings.Join(words, display.Gap)
}

// describeFolds returns a line with the number of folds and the way in which the data was divided among them.
func describeFolds(folds []*crossval.Fold) string {
	how := "at random"
	switch test := folds[0].Spec.Data.Test; {
	case test.Time != "":
		how = fmt.Sprintf("with expanding windows by %q", test.Time)
	case test.Group != "":
		how = fmt.Sprintf("grouped by %q", test.Group)
	case test.Stratify:
		how = "stratified"
	}
	return fmt.Sprintf("cross-validation in %d folds, %s", len(folds), how)
}

func printFolds(s crossval.Summary, out io.Writer, asJSON bool) error {
	if asJSON {
		return display.JSONLine(out, s)
	}
	lines := []string{fmt.Sprintf("mean ± standard deviation of %d folds:", len(s.Folds)), "  loss " + s.Loss.String()}
	for _, name := range slices.Sorted(maps.Keys(s.Metrics)) {
		lines = append(lines, fmt.Sprintf("  %s %s", name, s.Metrics[name]))
	}
	for _, b := range s.Baselines {
		answer := "the mean"
		if b.Metric == "accuracy" {
			answer = "the most frequent class"
		}
		if b.Target != "" {
			answer += " of " + b.Target
		}
		lines = append(lines, fmt.Sprintf("to beat: always predicting %s has %s %s", answer, b.Metric, b.Spread))
	}

	unmeasured := slices.IndexFunc(s.Folds, func(f *crossval.Fold) bool { return f.NewValues != nil && f.NewValues.Unmeasured != "" })
	if n := s.NewValues; n != nil {
		lines = append(lines, fmt.Sprintf("on new values of %q, with its values divided into folds instead of the rows:", n.Column), "  loss "+n.Loss.String())
		for _, name := range slices.Sorted(maps.Keys(n.Metrics)) {
			lines = append(lines, fmt.Sprintf("  %s %s", name, n.Metrics[name]))
		}
	} else if unmeasured >= 0 {
		lines = append(lines, runner.NewValuesLines(s.Folds[unmeasured].NewValues)...)
	}
	return display.Text(out, strings.Join(lines, "\n"))
}
