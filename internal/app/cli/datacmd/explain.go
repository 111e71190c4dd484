package datacmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/wrap"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	// maxExplainedValue is the width of a value in the table; --resolved and --json have all of it.
	maxExplainedValue = 28
	// minReasonWidth is the room that reasons need for a column of their own.
	minReasonWidth = 40
)

// printExplained prints the settings of a resolved job with their origins and reasons, and then its notes.
func printExplained(out io.Writer, spec *job.Spec) error {
	rows := [][]string{{"SETTING", "VALUE", "ORIGIN", "REASON"}}
	for _, s := range resolve.Settings(spec) {
		rows = append(rows, []string{s.Path, clipLine(wrap.Runes, s.Value, maxExplainedValue), string(s.Origin), s.Reason})
	}
	if err := printSettings(out, rows, display.TerminalWidth(out)); err != nil {
		return err
	}

	fmt.Fprintln(out, "\n"+cmp.Or(spellingNote(spec), "the job has version "+defaults.Of(spec).Version.Release()))
	printSideEffects(out, spec)
	return nil
}

// printSettings prints rows of setting, value, origin and reason, below their heading. A terminal that is too narrow
// for four columns gets two, so that each reason stays beside its value. A width of 0 is unlimited.
func printSettings(out io.Writer, rows [][]string, width int) error {
	if width == 0 || display.Widest(display.AlignedLines(rows, 3))+len(display.Gap)+minReasonWidth <= width {
		return display.Table(out, rows)
	}

	column := width / 2
	lines := wrap.Paragraph("SETTING", column, "ORIGIN AND REASON", width)
	for _, row := range rows[1:] {
		why := strings.TrimSuffix(row[2]+": "+row[3], ": ")
		lines = append(lines, wrap.Paragraph(display.OneLine(row[0]+": "+row[1])+" ", column, why, width)...)
	}
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	return display.Lines(out, lines)
}

// spellingNote says that the version of a resolved job has no normal form; otherwise it is "".
func spellingNote(spec *job.Spec) string {
	v := defaults.Of(spec).Version
	if v.Table().NormalForm {
		return ""
	}
	return fmt.Sprintf("the job has version %s, whose hashes depend on the order and spelling of fields; %s ends that",
		v.Release(), remedy.Set("version", defaults.Newest.Release()))
}

// printSideEffects says what else the settings that a job names have changed.
func printSideEffects(out io.Writer, spec *job.Spec) {
	for _, note := range defaults.Of(spec).Notes {
		fmt.Fprintln(out, "\n"+note)
	}
}
