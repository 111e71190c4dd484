package datacmd

import (
	"cmp"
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

	fmt.Fprintln(out, "\n"+cmp.Or(spellingNote(spec), "the job has version "+defaults.Of(spec).Version.Release()))
	printSideEffects(out, spec)
	return nil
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
