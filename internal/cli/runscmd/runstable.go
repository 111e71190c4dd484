package runscmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

// printRuns prints a table of runs with a column of results for each split. If the table is too wide, each run's
// results and settings are printed on separate lines below the run. A width of 0 means no limit.
func printRuns(out io.Writer, all []runs.Summary, width int, now time.Time) error {
	const firstDetail = 5 // In a narrow terminal, the columns from this index on move to separate lines.
	rows := [][]string{{"RUN", "STATE", "EPOCHS", "AGE", "TRIAL", "VALIDATION", "TEST", "NEW VALUES", "TRAINING", "SETTINGS"}}
	for _, r := range all {
		row := []string{r.ID, r.State, fmt.Sprintf("%d/%d", r.Epoch, r.Epochs), display.Ago(timestamppb.New(r.UpdatedAt), now), trialText(r.Trial)}
		for _, split := range runs.Splits() {
			results := r.Results[split]
			// Omit training results if there are validation or test results, which are more informative.
			if split == "training" && len(r.Results) > 1 {
				results = nil
			}
			row = append(row, strings.Join(splitTexts(split, results), "  "))
		}
		var settings []string
		for _, field := range slices.Sorted(maps.Keys(r.Overrides)) {
			settings = append(settings, field+"="+r.Overrides[field])
		}
		rows = append(rows, append(row, strings.Join(settings, " ")))
	}
	lines := display.AlignedLines(rows, len(rows[0]))
	if width > 0 && display.Widest(lines) > width {
		heads := display.AlignedLines(rows, firstDetail)
		lines = display.WrapLine(heads[0], width)
		for i, row := range rows[1:] {
			lines = append(lines, display.WrapLine(heads[i+1], width)...)
			for _, cell := range row[firstDetail:] {
				if cell != "" {
					lines = append(lines, display.WrapLine("  "+cell, width)...)
				}
			}
		}
	}
	return display.Lines(out, lines)
}

// comparisonLines formats a table with labels in its first column and a column for each run. Runs
// that do not fit in width continue in another table below. A width of 0 is unlimited.
func comparisonLines(rows [][]string, width int) (lines []string) {
	columns := func(from, to int) []string {
		part := make([][]string, len(rows))
		for i, row := range rows {
			part[i] = slices.Concat(row[:1], row[from:to])
		}
		return display.AlignedLines(part, len(part[0]))
	}
	for from, to := 1, 1; from < len(rows[0]); from = to {
		to++
		for to < len(rows[0]) && (width == 0 || display.Widest(columns(from, to+1)) <= width) {
			to++
		}
		if from > 1 {
			lines = append(lines, "")
		}
		for _, line := range columns(from, to) {
			lines = append(lines, display.WrapLine(line, width)...)
		}
	}
	return lines
}

// trialText describes a run's role in a hyperparameter search, such as "3 best" for a winning third trial. It returns
// "" if the run is not part of a search.
func trialText(t *runs.Trial) string {
	if t == nil {
		return ""
	}
	var words []string
	if t.Number > 0 {
		words = append(words, fmt.Sprint(t.Number))
	}
	if t.Baseline {
		words = append(words, "baseline")
	}
	if t.Stopped > 0 {
		words = append(words, "stopped")
	}
	if t.Best {
		words = append(words, "best")
	}
	return strings.Join(words, " ")
}

// ResultTexts formats the loss and metrics of an epoch on the test data or, if there is none, on
// the validation or training data.
func ResultTexts(e *jobjson.Epoch) []string {
	if e == nil {
		return nil
	}
	split, _, _ := e.Outcome()
	return splitTexts(split, runs.ResultsOf(e)[split])
}

// splitTexts formats the loss and the metrics of one split. Only the first text includes the split's name, as in "test
// loss 0.25", "accuracy 0.9".
func splitTexts(split string, results jobjson.Metrics) (texts []string) {
	for _, name := range lossFirst(results) {
		texts = append(texts, name+" "+display.Number(float64(results[name])))
	}
	if texts != nil {
		texts[0] = split + " " + texts[0]
	}
	return texts
}

// lossFirst returns the names of results: the loss, then the metrics in alphabetical order.
func lossFirst(results jobjson.Metrics) []string {
	names := slices.Sorted(maps.Keys(results))
	if i := slices.Index(names, "loss"); i > 0 {
		names = slices.Insert(slices.Delete(names, i, i+1), 0, "loss")
	}
	return names
}
