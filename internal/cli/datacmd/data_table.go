package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	// profileWidth is the width of a table's printed profile, in terminal columns.
	profileWidth = 80
	// maxNameWidth is the width at which column names are truncated.
	maxNameWidth = 22
	// wordTags is the task of token classification, in which the target column has one tag for each word of a text
	// column.
	wordTags profile.Task = "word_tags"
)

// describeTable prints the profile of the table at f.Path, which shows each column's inferred type and statistics.
func describeTable(cmd *cobra.Command, f *jobfile.File, spec *job.Spec, asJSON bool) error {
	out := cmd.OutOrStdout()
	ctx, end := display.ReadingOnTerminal(cmd.Context(), cmd.ErrOrStderr())
	t, err := profileTable(ctx, f, spec)
	end()
	switch {
	case err != nil && cmd.Context().Err() != nil:
		return err
	case err != nil:
		return usererr.Usage(err)
	case asJSON:
		return display.JSONLine(out, t)
	}
	return printProfile(out, t)
}

// profileTable computes the profile of the table at f.Path. Each target column is annotated with the task, such as
// regression, that `lockstep train` would choose for it.
func profileTable(ctx context.Context, f *jobfile.File, spec *job.Spec) (*profile.Table, error) {
	if dataset.IsCoNLL(spec.Data.Train.Path) && len(f.Overrides) == 0 {
		return nil, fmt.Errorf("%s is a CoNLL file, not a table; to inspect it, name a text encoder: `lockstep data %s --model MODEL`", spec.Data.Train.Path, remedy.ShellWord(f.Path))
	}
	t, err := dataset.Profile(ctx, spec.Data, f.DataRoot)
	if err != nil {
		return nil, err
	}
	if tagged := spec.Data.AsTagged(ctx, f.DataRoot); tagged != nil {
		for i, c := range t.Columns {
			if c.Name == tagged.Target {
				t.Columns[i].Task = wordTags
			}
		}
		return t, nil
	}
	if slices.ContainsFunc(t.Columns, func(c profile.Column) bool { return c.Task != "" }) {
		if trained := trainedTable(ctx, *f, t); trained != nil {
			return trained, ctx.Err()
		}
	}
	return t, draft.Review(ctx, spec, f.DataRoot, t)
}

// trainedTable returns a table's profile (its columns' types and statistics) as `lockstep validate` and `lockstep
// train` would compute it, including all their warnings about the data. It returns nil if no job can be derived from
// the table. The caller then uses the profile that was computed without a job.
func trainedTable(ctx context.Context, f jobfile.File, profiled *profile.Table) *profile.Table {
	f.Log = io.Discard
	spec, request, err := f.Read(ctx)
	if err != nil || f.Table == nil || len(f.Table.Columns) != len(profiled.Columns) {
		return nil
	}

	t := f.Table
	for i, c := range profiled.Columns {
		// Deriving the job changes a categorical column's type to "id" if the chosen model gives it an embedding. That
		// is a property of the model and not of the table, so restore the profiled type.
		if t.Columns[i].Type == draft.TypeID {
			t.Columns[i].Type, t.Columns[i].HighCardinality = c.Type, c.HighCardinality
		}
	}
	if seen, err := resolve.Summary(ctx, spec, request.GetDataRoot()); err == nil {
		addWarnings(t, seen.Warnings)
	}
	return t
}

// addWarnings adds warnings to a table's profile, skipping those that the profile already has.
func addWarnings(t *profile.Table, warnings []dataset.Warning) {
	known := t.Warnings
	for _, w := range warnings {
		if slices.ContainsFunc(known, func(k profile.Warning) bool { return resolve.SameWarning(k, w) }) {
			continue
		}

		added := profile.Warning{Message: w.String()}
		if column := finding.At(w.Field).Column; column != "" {
			added = profile.Warning{Column: column, Message: w.Message, Kind: w.Kind}
		}
		t.Warnings = append(t.Warnings, added)
	}
}

// printProfile prints a table's profile in lines of at most profileWidth columns.
func printProfile(out io.Writer, t *profile.Table) error {
	head := fmt.Sprintf("%s, %s", display.Count(t.Rows, "row", "rows"), display.Plural(len(t.Columns), "column"))
	if t.Separator != "" {
		head += fmt.Sprintf(", %s, separated by %q", t.Encoding, t.Separator)
	}
	if !t.Header {
		head += ", no header"
	}
	ruler, lines := display.RulerOf(out), []string{t.File, head}
	for _, s := range t.Skipped {
		lines = append(lines, fmt.Sprint("left out: ", s))
	}
	shown, rest := summarized(t.Columns)
	lines = slices.Concat(lines, []string{""}, columnLines(ruler, shown), rest)
	var notes []string
	for _, c := range targetsOf(t) {
		notes = append(notes, ruler.Paragraph("target:", 9, fmt.Sprintf("%s, %s", c.Name, taskName(c)), profileWidth)...)
	}
	for _, w := range t.Warnings {
		notes = append(notes, ruler.Paragraph("warning:", 9, strings.TrimPrefix(w.Column+": "+w.Message, ": "), profileWidth)...)
	}
	if len(notes) > 0 {
		lines = slices.Concat(lines, []string{""}, notes)
	}
	return display.Lines(out, lines)
}

// summarized selects the columns that get their own line when a table's column statistics are printed. For a table with
// many columns, it selects the target columns and the first three columns of each type. The second result is a line
// that counts the omitted columns.
func summarized(columns []profile.Column) (shown []profile.Column, rest []string) {
	if len(columns) <= defaults.WideColumns {
		return columns, nil
	}

	const first = 3
	counts := map[string]int{}
	for _, c := range columns {
		counts[c.Type]++
		if counts[c.Type] <= first || c.Task != "" {
			shown = append(shown, c)
		}
	}

	for _, c := range shown {
		counts[c.Type]--
	}
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		if counts[kind] > 0 {
			parts = append(parts, display.Thousands(int64(counts[kind]))+" of type "+kind)
		}
	}
	return shown, []string{"and " + strings.Join(parts, ", ") + "; `lockstep data --json` lists all"}
}

// targetsOf returns the targets of a table. Columns that each hold one label are combined into a single target.
func targetsOf(t *profile.Table) (targets []profile.Column) {
	var labels []string
	for _, c := range t.Columns {
		if c.Task == profile.Multilabel && c.Type == profile.Number {
			labels = append(labels, c.Name)
		} else if c.Task != "" {
			targets = append(targets, c)
		}
	}
	if labels != nil {
		name := fmt.Sprintf("the columns from %s to %s", labels[0], labels[len(labels)-1])
		targets = append(targets, profile.Column{Name: name, Task: profile.Multilabel, Distinct: int64(len(labels))})
	}
	return targets
}

func taskName(c profile.Column) string {
	switch c.Task {
	case profile.Binary:
		return "binary classification"
	case profile.Multiclass:
		return fmt.Sprintf("classification with %d classes", c.Distinct)
	case profile.Multilabel:
		return fmt.Sprintf("multi-label classification with %d labels", c.Distinct)
	case wordTags:
		return fmt.Sprintf("token classification with %d tags", c.Distinct)
	}
	return "regression"
}

// columnLines formats a heading and one line of statistics for each column of a table.
func columnLines(ruler wrap.Ruler, columns []profile.Column) (lines []string) {
	rows := [][5]string{{"COLUMN", "TYPE", "MISSING", "DISTINCT", "VALUES"}}
	for _, c := range columns {
		distinct := display.Thousands(c.Distinct)
		if c.Approximate {
			distinct = "~" + distinct
		}
		rows = append(rows, [5]string{clipLine(ruler, display.Dash(c.Name), maxNameWidth), c.Type, display.Thousands(c.Missing), distinct, profileValues(c)})
	}
	var widths [4]int
	for _, row := range rows {
		for i := range widths {
			widths[i] = max(widths[i], ruler.Width(row[i]))
		}
	}
	for _, row := range rows {
		name := row[0] + strings.Repeat(" ", widths[0]-ruler.Width(row[0]))
		line := fmt.Sprintf("%s  %-*s  %*s  %*s  ", name, widths[1], row[1], widths[2], row[2], widths[3], row[3])
		lines = append(lines, line+clipLine(ruler, row[4], profileWidth-ruler.Width(line)))
	}
	return lines
}

// profileValues summarizes a column's values, for example by their range or by some examples. If the values do not make
// the column's type obvious, the reason for the type comes first.
func profileValues(c profile.Column) string {
	var examples []string
	for _, e := range c.Examples {
		examples = append(examples, e.Value)
	}
	switch n := c.Numbers; {
	case n != nil:
		return fmt.Sprintf("%s to %s, mean %s", display.Rounded(n.Low, 6), strings.TrimSpace(display.Rounded(n.High, 6)+" "+cell.UnitName(c.Unit)), display.Rounded(n.Mean, 3))
	case c.First != "":
		return strings.Fields(c.First)[0] + " to " + strings.Fields(c.Last)[0]
	case c.Length > 0 && c.Type != profile.Ignore:
		return display.Plural(c.Length, "number")
	case c.Type == profile.Ignore:
		return c.Reason
	case c.Type == profile.Text:
		return fmt.Sprintf("%.0f words: %s", c.Words, strings.Join(examples, ", "))
	case c.Finding == finding.Codes && c.Type != profile.Number:
		return "codes: " + strings.Join(examples, ", ")
	}
	return display.Dash(strings.Join(examples, ", "))
}

// clipLine collapses a text into a single line and truncates it to the given width.
func clipLine(ruler wrap.Ruler, text string, width int) string {
	return ruler.Shorten(display.OneLine(strings.Join(strings.Fields(text), " ")), width)
}

// PrintTypes prints the inferred column types if the job was derived from a table. It leaves out the warnings that the
// calling command prints itself later, so that they do not appear twice.
func PrintTypes(f *jobfile.File, out io.Writer) error { return printTypes(f, out, false) }

func printTypes(f *jobfile.File, out io.Writer, allWarnings bool) error {
	if f.Table == nil {
		return nil
	}
	shown := *f.Table
	if f.Series != nil {
		shown.Columns = withSeriesRoles(shown.Columns, f.Series)
	}
	shown.Warnings = prepare.TableWarnings(f.Table)
	if !allWarnings {
		shown.Warnings = slices.DeleteFunc(shown.Warnings, f.Repeats)
	}
	return errors.Join(printProfile(out, &shown), display.Text(out, ""))
}

// withSeriesRoles returns a copy of a forecast's columns for printing. The columns that hold the time or identify the
// series have the type "ignore" in the job, because they are not ordinary inputs. The copy shows their role instead.
func withSeriesRoles(columns []profile.Column, series *dataset.Series) []profile.Column {
	columns = slices.Clone(columns)
	for i, c := range columns {
		switch {
		case c.Type != profile.Ignore:
		case slices.Contains(series.Time, c.Name):
			columns[i].Type = "time"
		case slices.Contains(series.By, c.Name):
			columns[i].Type = "series"
		}
	}
	return columns
}
