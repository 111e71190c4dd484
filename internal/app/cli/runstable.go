package cli

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/term"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

// printRuns lists runs with a column for each split. If that is wider than width, the results and
// settings of each run go on lines below it instead. A width of 0 is unlimited.
func printRuns(out io.Writer, all []runs.Summary, width int, now time.Time) error {
	const firstDetail = 5 // the columns from here on may move
	rows := [][]string{{"RUN", "STATE", "EPOCHS", "AGE", "TRIAL", "VALIDATION", "TEST", "TRAINING", "SETTINGS"}}
	for _, r := range all {
		row := []string{r.ID, r.State, fmt.Sprintf("%d/%d", r.Epoch, r.Epochs), ago(timestamppb.New(r.UpdatedAt), now), trialText(r.Trial)}
		for _, split := range runs.Splits() {
			results := r.Results[split]
			if split == "training" && len(r.Results) > 1 { // held-out results say more
				results = nil
			}
			row = append(row, strings.Join(splitTexts(split, results), "  "))
		}
		var settings []string
		for _, field := range slices.Sorted(maps.Keys(r.Settings)) {
			settings = append(settings, field+"="+r.Settings[field])
		}
		rows = append(rows, append(row, strings.Join(settings, " ")))
	}
	lines := alignedLines(rows, len(rows[0]))
	if width > 0 && widest(lines) > width {
		heads := alignedLines(rows, firstDetail)
		lines = wrapLine(heads[0], width)
		for i, row := range rows[1:] {
			lines = append(lines, wrapLine(heads[i+1], width)...)
			for _, cell := range row[firstDetail:] {
				if cell != "" {
					lines = append(lines, wrapLine("  "+cell, width)...)
				}
			}
		}
	}
	return printLines(out, lines)
}

// comparisonLines formats a table with labels in its first column and a column for each run. Runs
// that do not fit in width continue in another table below. A width of 0 is unlimited.
func comparisonLines(rows [][]string, width int) (lines []string) {
	columns := func(from, to int) []string {
		part := make([][]string, len(rows))
		for i, row := range rows {
			part[i] = slices.Concat(row[:1], row[from:to])
		}
		return alignedLines(part, len(part[0]))
	}
	for from, to := 1, 1; from < len(rows[0]); from = to {
		to++
		for to < len(rows[0]) && (width == 0 || widest(columns(from, to+1)) <= width) {
			to++
		}
		if from > 1 {
			lines = append(lines, "")
		}
		for _, line := range columns(from, to) {
			lines = append(lines, wrapLine(line, width)...)
		}
	}
	return lines
}

// trialText names the part of a run in a search, such as "3 best"; "" if it has none.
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

// resultTexts formats the loss and metrics of an epoch on the test data or, if there is none, on
// the validation or training data.
func resultTexts(e *jobjson.Epoch) []string {
	if e == nil {
		return nil
	}
	split, _, _ := e.Outcome()
	return splitTexts(split, runs.ResultsOf(e)[split])
}

// splitTexts formats the results on one split: "test loss 0.25", "accuracy 0.9".
func splitTexts(split string, results jobjson.Metrics) (texts []string) {
	for _, name := range lossFirst(results) {
		texts = append(texts, name+" "+number(float64(results[name])))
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

// alignedLines formats the first columns of rows as a table, without those that have only a heading.
func alignedLines(rows [][]string, columns int) []string {
	kept := make([][]string, len(rows))
	for c := range columns {
		if len(rows) > 1 && !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[c] != "" }) {
			continue
		}
		for i, row := range rows {
			cell := strings.NewReplacer("\n", " ", "\t", " ").Replace(row[c])
			if i > 0 {
				cell = dash(cell)
			}
			kept[i] = append(kept[i], cell)
		}
	}
	var text bytes.Buffer
	_ = table(&text, kept) // a buffer does not fail
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}

func widest(lines []string) (width int) {
	for _, line := range lines {
		width = max(width, utf8.RuneCountInString(line))
	}
	return width
}

// wrapLine breaks a line that is wider than width, between columns if it can, and indents the rest.
// A width of 0 is unlimited.
func wrapLine(line string, width int) (lines []string) {
	const indent = "    "
	for width > 2*len(indent) && utf8.RuneCountInString(line) > width {
		fits := string([]rune(line)[:width])
		at := strings.LastIndex(fits, "  ")
		if at <= len(indent) {
			at = strings.LastIndex(fits, " ")
		}
		if at <= len(indent) {
			at = len(fits)
		}
		lines, line = append(lines, strings.TrimRight(line[:at], " ")), indent+strings.TrimLeft(line[at:], " ")
	}
	return append(lines, line)
}

func printLines(out io.Writer, lines []string) error {
	_, err := io.WriteString(out, strings.Join(lines, "\n")+"\n")
	return err
}

// terminalWidth returns the number of columns of out, 80 if the terminal does not say, and 0 if out
// is not a terminal.
func terminalWidth(out io.Writer) int {
	if w, ok := out.(untilDone); ok {
		out = w.Writer
	}
	f, ok := out.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0
	}
	if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
		return width
	}
	return 80
}
