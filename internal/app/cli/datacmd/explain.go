package datacmd

import (
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// maxExplainedValue is the width of a value in the table; --resolved and --json have all of it.
const maxExplainedValue = 28

// printExplained prints the settings of a resolved job with their origins and reasons, and then its notes.
func printExplained(out io.Writer, spec *job.Spec) error {
	rows := [][]string{{"SETTING", "VALUE", "ORIGIN", "REASON"}}
	for _, s := range resolve.Settings(spec) {
		rows = append(rows, []string{s.Path, clipLine(s.Value, maxExplainedValue), string(s.Origin), s.Reason})
	}
	if err := display.Table(out, rows); err != nil {
		return err
	}

	fmt.Fprintln(out, "\n"+versionLine(spec))
	printSideEffects(out, spec)
	return nil
}

// versionLine names the version of a resolved job.
func versionLine(spec *job.Spec) string {
	v := defaults.Of(spec).Version
	line := "the job has version " + v.Release()
	if !v.Table().NormalForm {
		line += ", whose hashes depend on the order and spelling of fields; " + remedy.Set("version", defaults.Newest.Release()) + " ends that"
	}
	return line
}

// printSideEffects says what else the settings that a job names have changed.
func printSideEffects(out io.Writer, spec *job.Spec) {
	for _, note := range defaults.Of(spec).Notes {
		fmt.Fprintln(out, "\n"+note)
	}
}
