package datacmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	// maxExplainedValue is the width at which a setting's value is truncated in the table. The flags --resolved and
	// --json show the full value.
	maxExplainedValue = 28
	// minReasonWidth is the number of terminal columns that must be available to print the reason for each setting in a
	// table column of its own.
	minReasonWidth = 40
)

// printExplained prints each setting of a resolved job with its value, its origin (such as the job file or a default)
// and the reason for the value. Notes about the job follow the table.
func printExplained(out io.Writer, spec *job.Spec) error {
	rows := [][]string{{"SETTING", "VALUE", "ORIGIN", "REASON"}}
	for _, s := range resolve.Settings(spec) {
		rows = append(rows, []string{s.Path, clipLine(wrap.Runes, s.Value, maxExplainedValue), string(s.Origin), s.Reason})
	}
	if err := printSettings(out, rows, display.TerminalWidth(out)); err != nil {
		return err
	}

	printSideEffects(out, spec)
	return nil
}

// printSettings prints a table with the columns setting, value, origin and reason. If the terminal is too narrow for
// four columns, they are merged into two, so that each reason stays beside its value. A width of 0 means no limit.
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

// printSideEffects prints notes about defaults that changed as a consequence of the job's explicit settings.
func printSideEffects(out io.Writer, spec *job.Spec) {
	for _, note := range defaults.Of(spec).Notes {
		fmt.Fprintln(out, "\n"+note)
	}
}
