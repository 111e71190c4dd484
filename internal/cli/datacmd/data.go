package datacmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const dataHelp = `Describe a table, or the data of a job file.

For a table, it infers the type of each column, and shows the reason, the missing values,
and the range or the most frequent values. With --target it also names the task, and gives
the warnings of train about the data. --set changes how the table is read, as in
--set data.encoding=windows-1250. With --json, it prints one object with file, rows,
columns and warnings.

For a job file, images, or further flags of train, it shows what training reads: how the files
were read, which rows were left out and why, the columns, classes and texts, and what
looks wrong. The network need not fit the data yet. For a pretrained language model it also
shows the first record as the model sees it, with the tokens that have a loss marked.

With --json, one object is printed for a job. Its field warnings lists objects with the field of
the job that helps, the file, the line if there is one, and the message; sample has
the pieces of that first record. If the data cannot be read, the only field is problems,
as in ` + "`lockstep validate --json`." + `

The subcommands manage datasets that a cluster keeps under a name, for all jobs.`

// NewData returns the `lockstep data` command.
func NewData(r job.Reader) *cobra.Command {
	f := jobfile.File{Reader: r}
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "data FILE",
		Short:   "Describe a table or the data of a job file, or manage the named datasets of a cluster",
		Long:    dataHelp,
		Example: "  lockstep data customers.csv --target churn\n  lockstep data job.yaml\n  lockstep data job.yaml --set data.missing=drop --json",
		Args:    cliflag.OneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Path, f.Log = args[0], cmd.ErrOrStderr()
			// Ignore training settings that come only from the environment or a file. They are intended for `lockstep
			// train`, and must not change how a table is profiled.
			if !typedTrainingFlag(cmd) {
				*f.Auto = jobfile.Auto{Target: f.Auto.Target}
			}
			err := f.WithoutPlaces(describe(cmd, &f, asJSON))
			if err != nil && asJSON && cmd.Context().Err() == nil {
				return errors.Join(err, display.JSONLine(cmd.OutOrStdout(), problemsView{problemsOf(f.Path, err)}))
			}
			return err
		},
	}
	cliflag.JobFile(&f, cmd.Flags())
	cliflag.AutoJob(&f, cmd.Flags())
	cliflag.Training(&f, cmd)
	cliflag.JSON(cmd, &asJSON)
	cmd.AddCommand(newDataAdd(), newDataList(), newDataRemove())
	return cmd
}

// typedTrainingFlag reports whether the user typed any of the flags that derive a job from data, such as --horizon or
// --model. It ignores --target, and values that come from the environment or a configuration file.
func typedTrainingFlag(cmd *cobra.Command) (typed bool) {
	training := pflag.NewFlagSet("", pflag.ContinueOnError)
	cliflag.AutoJob(new(jobfile.File), training)
	training.VisitAll(func(f *pflag.Flag) { typed = typed || f.Name != "target" && config.OnCommandLine(cmd.Flags(), f.Name) })
	return typed
}

// describe implements `lockstep data`. For a table file, it prints each column's type and statistics. For a job, it
// prints a summary of the training data.
func describe(cmd *cobra.Command, f *jobfile.File, asJSON bool) error {
	switch table, err := f.PlainTable(cmd.Context()); {
	case err != nil:
		return err
	case table != nil:
		return describeTable(cmd, f, table, asJSON)
	}
	spec, request, err := f.Read(cmd.Context())
	if err != nil {
		return err
	}
	ctx, end := display.ReadingOnTerminal(cmd.Context(), cmd.ErrOrStderr())
	seen, err := resolve.Summary(ctx, spec, request.GetDataRoot())
	end()
	switch out := cmd.OutOrStdout(); {
	case err != nil:
		return usererr.Usage(spec.Explain(err))
	case asJSON:
		return display.JSONLine(out, summaryView{seen, seen.Train.Sample(), f.Table})
	default:
		return errors.Join(PrintTypes(f, out), printData(out, seen))
	}
}

func printData(out io.Writer, seen *dataset.Summary) error {
	for name, p := range seen.Parts() {
		if err := printPart(out, name, p, seen.Train); err != nil {
			return err
		}
	}
	if err := printSample(out, seen.Train.Sample()); err != nil {
		return err
	}
	if err := printCounts(out, seen); err != nil {
		return err
	}
	if seen.Forecast != nil {
		fmt.Fprintln(out, seen.Forecast)
	}
	for _, b := range seen.Baselines {
		fmt.Fprintln(out, b)
	}
	if seen.Baseline != nil {
		fmt.Fprintln(out, seen.Baseline)
	}
	return printWarnings(out, seen.Warnings)
}

// printWarnings lists warnings below an empty line, if there are any.
func printWarnings(out io.Writer, warnings []dataset.Warning) error {
	lines := make([]string, len(warnings))
	for i, w := range warnings {
		lines[i] = "\nwarning: " + display.OneLine(w.String())
	}
	if len(lines) == 0 {
		return nil
	}
	return display.Text(out, strings.Join(lines, ""))
}

// printPart describes one split of the data, such as the test set, followed by an empty line.
func printPart(out io.Writer, name string, p, train *dataset.Part) error {
	how := ""
	if p.Encoding != "" {
		how = " in " + p.Encoding
	}
	if p.Separator != "" {
		how += fmt.Sprintf(", fields separated by %q", p.Separator)
	}
	fmt.Fprintf(out, "%s data: %s%s\n%s\n", name, p.File, how, display.Count(p.Records, "record", "records"))
	for _, s := range p.Skipped {
		// A split that is held out from the training folder skips the same files, so list them only once.
		if p != train && p.File == train.File && s.File != "" && slices.Contains(train.Skipped, s) {
			continue
		}
		fmt.Fprintln(out, "left out:", display.OneLine(s.String()))
	}
	if p.Text != nil {
		fmt.Fprintln(out, p.Text)
	}
	if p.Pictures != nil {
		fmt.Fprintln(out, p.Pictures)
	}
	if len(p.Columns) > 0 {
		rows := [][]string{{"COLUMN", "TYPE", "MISSING", "VALUES"}}
		for _, c := range p.Columns {
			rows = append(rows, []string{display.Dash(c.Name), typeOf(c), display.Thousands(c.Missing), display.Dash(valuesOf(c))})
		}
		if err := display.Table(out, rows); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(out)
	return err
}

// typeOf formats a column's type for display. It adds the column's shape, or the name of the network input that the
// column belongs to.
func typeOf(c dataset.PartColumn) string {
	switch {
	case c.Shape != nil:
		return c.Type + " " + display.Shape(c.Shape)
	case c.Input != "":
		return c.Type + " in " + c.Input
	case c.Role == "mask", c.Role == "negatives":
		return c.Role
	}
	return c.Type
}

// valuesOf summarizes the values of a column.
func valuesOf(c dataset.PartColumn) string {
	if c.Low != nil {
		unit := ""
		if c.Unit != "" {
			unit = " " + cell.UnitName(c.Unit)
		}
		return fmt.Sprintf("%s to %s%s, mean %s", short(*c.Low), short(*c.High), unit, short(*c.Mean))
	}
	if c.First != "" {
		return c.First + " to " + c.Last
	}
	if len(c.Words) == 0 {
		return ""
	}
	return fmt.Sprintf("%s different: %s", display.Thousands(int64(c.Different)), dataset.Frequent(c.Words, c.Different))
}

// short formats a number with up to six significant digits.
func short(v float64) string { return fmt.Sprintf("%.6g", v) }

// printCounts shows how many records each class has in each split.
func printCounts(out io.Writer, seen *dataset.Summary) error {
	classes := seen.Train.Classes
	if len(classes) == 0 {
		return nil
	}
	head := []string{"CLASS"}
	rows := [][]string{nil}
	for i, c := range classes {
		if i == display.MaxListed {
			rows = append(rows, []string{fmt.Sprintf("… and %d more", len(classes)-i)})
			break
		}
		rows = append(rows, []string{c.Name})
	}
	for name, p := range seen.Parts() {
		head = append(head, strings.ToUpper(name))
		for i := range min(len(p.Classes), display.MaxListed) {
			rows[i+1] = append(rows[i+1], display.Thousands(p.Classes[i].Count))
		}
	}
	rows[0] = head
	if err := display.Table(out, rows); err != nil {
		return err
	}
	_, err := fmt.Fprintln(out)
	return err
}
