// Package datacmd implements the commands that prepare and inspect job files and their data before training: init,
// validate, layers, schema and data. The data command also manages the named datasets of a cluster.
package datacmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/submission/estimate"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const validateHelp = `Check a job file and its data as submit does, but start nothing, and print each
layer, with blocks expanded: its name, output shape and number of parameters. All
problems are listed with line, column and what was expected, up to the first layer
that does not fit. The exit code is then 2.

A job with a pretrained model is printed with the defaults that it gets, and the
memory that a worker needs. A job with scale is printed with the settings that
were chosen for its machines. --explain says who chose each setting, and why.

The duration of training is estimated for this machine, and for 8 and 32 like it
with links of 1 and 10 Gbit/s, with what limits the speedup. A job with a plan is
compared with the same job without one, on this machine and on those of the plan.
For a small model, a few steps are timed, which takes some seconds. For a large
model, the arithmetic operations are counted instead. Of the settings that it
suggests, only workers.max leaves the trained model unchanged.

With --machines all, or --coordinators on the command line, it also compares the job
with that cluster. For workers on several machines, it says how many the job would
use, and its time with and without a plan. No data are sent.

With --gradients, nothing is timed. One step is computed in this process instead, on
the first global_batch training records, without shuffling or augmentation. The
safetensors file gets the gradient of every trained parameter, before clipping and
weight decay, and the buffers after the step. Its metadata are loss, and
inference_loss for the same records and start weights in inference mode.

With --json, one object is printed. If there are problems, its only field is
problems, a list of objects with file and message. They also have line, column and
source (the text of the line) for a problem in the file, or set for one in --set.`

// NewValidate returns the `lockstep validate` command.
func NewValidate(r job.Reader) *cobra.Command {
	var session connect.Session
	f := jobfile.File{Reader: r, Survey: session.Survey}
	var asJSON, layers, resolved, explain bool
	var gradients string
	cmd := &cobra.Command{
		Use:   "validate FILE",
		Short: "Check a job file and its data, and print the layers",
		Long:  validateHelp + cliflag.AutoHelp,
		Args:  cliflag.OneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Path = args[0]
			out := cmd.OutOrStdout()
			ctx, end := display.ReadingOnTerminal(cmd.Context(), f.Warnings())
			c, err := jobfile.Check(ctx, &f)
			if err == nil && (asJSON || !resolved && !explain) {
				c.NewValues = c.Job.NewValues(ctx)
			}
			if err == nil && gradients != "" {
				err = writeGradients(ctx, f.Path, c.Job, gradients)
			} else if err == nil && (asJSON || !resolved && !explain) {
				c.ClusterNotes = clusterNotes(ctx, &f, c, config.OnCommandLine(cmd.Flags(), "coordinators"))
				c.Duration, err = estimate.Duration(ctx, c.Job, func(j *prepare.Job) int { return runner.PredictWorkers(ctx, &f, j) })
			}
			end()
			err = f.WithoutPlaces(err)
			switch {
			case err != nil && asJSON && cmd.Context().Err() == nil:
				return errors.Join(err, display.JSONLine(out, problemsView{problemsOf(f.Path, err)}))
			case err != nil:
				return err
			case asJSON:
				v := viewChecked(c)
				if explain {
					v.Settings = resolve.Settings(c.Spec)
				}
				return display.JSONLine(out, v)
			case explain:
				return printExplained(out, c.Spec)
			case resolved:
				printSideEffects(f.Warnings(), c.Spec)
				_, err := display.Raw(out).Write(c.Spec.File())
				return err
			}
			return errors.Join(PrintTypes(&f, out), printChecked(c, out, layers))
		},
	}
	cliflag.Session(&session, cmd.Flags())
	cliflag.JobFile(&f, cmd.Flags())
	cliflag.AutoJob(&f, cmd.Flags())
	cliflag.Training(&f, cmd)
	cmd.Flags().BoolVar(&layers, "layers", false, "list every layer of a pretrained model")
	cmd.Flags().BoolVar(&resolved, "resolved", false, "print only the job as it will run, with the commits and checksums of pretrained models")
	cmd.Flags().BoolVar(&explain, "explain", false, "print only the settings of the job, each with its origin and the reason for it")
	cmd.Flags().StringVar(&gradients, "gradients", "", "write the loss and the gradients of the first batch to this safetensors file")
	cmd.MarkFlagsMutuallyExclusive("resolved", "explain")
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

// problemsView is the output of validate --json for a job with problems.
type problemsView struct {
	Problems job.Problems `json:"problems"`
}

// problemsOf returns the list of job problems that an error contains. Any other error is converted to a list with a
// single problem.
func problemsOf(file string, err error) job.Problems {
	var ps job.Problems
	if !errors.As(err, &ps) {
		ps = job.Problems{{File: file, Message: err.Error()}}
	}
	return ps
}

// checkedView is the output of validate --json for a job without problems.
type checkedView struct {
	Name        string   `json:"name"`
	Records     int64    `json:"records"`
	TestRecords int64    `json:"test_records"`
	Validation  int64    `json:"validation_records,omitempty"`
	Input       []int    `json:"input"`
	Classes     []string `json:"classes,omitempty"` // Classes lists the class names in the order of the network's outputs.
	Layers      []nn.Row `json:"layers"`
	Parameters  int      `json:"parameters"`
	Trained     int      `json:"trained"`         // number of parameters that are trained
	Int8        int      `json:"int8,omitempty"`  // number of frozen parameters that are quantized
	Mixed       int      `json:"mixed,omitempty"` // number of parameters that train in mixed precision
	// Features is the number of values per record in the output of the frozen layers, which workers can cache.
	Features      int `json:"features"`
	StepsPerEpoch int `json:"steps_per_epoch"`
	// RefitSteps is the number of steps of the refit, which trains the model again on all rows after the main training.
	// These steps are not included in Steps.
	RefitSteps  int `json:"refit_steps,omitempty"`
	Steps       int `json:"steps"`
	Epochs      int `json:"epochs"`
	GlobalBatch int `json:"global_batch"`
	Lanes       int `json:"lanes"`

	// Inputs and Outputs are present only if the job defines named inputs or outputs.
	Inputs  []shard.Feature `json:"inputs,omitempty"`
	Outputs []outputView    `json:"outputs,omitempty"`

	// Resolved is the job as YAML, with all defaults filled in. It is present only if the job was derived from the
	// data, or uses a pretrained model, the Muon optimizer or the scale field.
	Resolved string `json:"resolved,omitempty"`
	// Settings explains each of the job's settings. It is present only with --explain.
	Settings []defaults.Setting `json:"settings,omitempty"`
	// Notes lists the defaults that changed as a consequence of the job's explicit settings.
	Notes []string `json:"notes,omitempty"`
	// Table holds the inferred column types if the job was derived from a table.
	Table *profile.Table `json:"table,omitempty"`

	// NewValues names the column whose new values train measures with a second training, if there is one.
	NewValues *prepare.NewValues `json:"new_values,omitempty"`

	Duration *estimate.Report `json:"duration,omitempty"`
	// ClusterNotes describes how the job would run on the workers of a running cluster.
	ClusterNotes []string `json:"cluster_notes,omitempty"`

	Start    *weights.Report   `json:"start,omitempty"`
	Warnings []dataset.Warning `json:"warnings"`
}

// outputView describes one of the outputs of a job.
type outputView struct {
	From    string   `json:"from"`
	Target  string   `json:"target"`
	Loss    string   `json:"loss"`
	Classes []string `json:"classes,omitempty"`
}

func outputViews(c *jobfile.Checked) (all []outputView) {
	for _, o := range c.Plan.Outputs() {
		if o.Name != "" {
			all = append(all, outputView{From: o.Name, Target: o.Target.Name, Loss: o.Loss, Classes: o.Target.Names})
		}
	}
	return all
}

// inputRows returns the rows for the network's inputs, which begin the table of layers.
func (v checkedView) inputRows() [][]string {
	if len(v.Inputs) == 0 {
		return [][]string{{"-", "input", display.Shape(v.Input), "-"}}
	}
	var rows [][]string
	for _, in := range v.Inputs {
		size := display.Shape(in.Shape)
		if in.Variable {
			size = "up to " + size
		}
		rows = append(rows, []string{in.Name, "input", size, "-"})
	}
	return rows
}

// printNamed describes a network with named inputs or outputs. It prints the data columns that feed each input, and the
// target and loss of each output.
func (v checkedView) printNamed(out io.Writer) {
	if len(v.Inputs)+len(v.Outputs) > 0 {
		fmt.Fprintln(out)
	}
	for _, in := range v.Inputs {
		line := fmt.Sprintf("input %s: %s", in.Name, cmp.Or(strings.Join(in.Columns, ", "), "an array"))
		if in.Tokens > 0 {
			line += fmt.Sprintf("; a vocabulary of %s tokens", display.Thousands(int64(in.Tokens)))
		}
		fmt.Fprintln(out, line)
	}
	for _, o := range v.Outputs {
		line := fmt.Sprintf("output %s: %s, by %s", o.From, cmp.Or(o.Target, "the target"), o.Loss)
		if len(o.Classes) > 0 {
			line += "; " + classLine(o.Classes)
		}
		fmt.Fprintln(out, line)
	}
}

func viewChecked(c *jobfile.Checked) checkedView {
	steps, epochs := c.Spec.Length(c.Steps)
	count := func(m *shard.Manifest) int64 {
		if m == nil {
			return 0
		}
		return m.Records
	}
	var resolved string
	if len(c.Spec.Pretrained) > 0 || c.Automatic || c.Spec.Scale != nil || c.Spec.Net.Optimizer.Kind == "muon" {
		resolved = string(c.Spec.File())
	}
	return checkedView{
		Name: c.Spec.Name, Records: c.Train.Records, TestRecords: count(c.Test), Validation: count(c.Valid), Input: c.Train.Input.Shape, Classes: c.Train.Fit.Classes, Layers: c.Plan.Table(), Parameters: c.Plan.Parameters(),
		Inputs: c.Train.Input.Features, Outputs: outputViews(c), Resolved: resolved, Notes: defaults.Of(c.Spec).Notes, Table: c.Table, NewValues: c.NewValues, Duration: c.Duration, ClusterNotes: c.ClusterNotes,
		Trained: c.Plan.Trained(), Int8: c.Plan.Int8Weights(), Mixed: c.Plan.MixedWeights(), Features: c.Plan.Features(), Start: c.Start, Warnings: c.Warnings, StepsPerEpoch: c.Steps, Steps: steps, RefitSteps: c.Job.RefitSteps(steps), Epochs: epochs, GlobalBatch: c.Spec.GlobalBatch, Lanes: c.Spec.Lanes,
	}
}

func printChecked(c *jobfile.Checked, out io.Writer, allLayers bool) error {
	v := viewChecked(c)
	if !allLayers {
		v.Layers = compactLayers(c.Spec, v.Layers)
	}
	rows := append([][]string{{"LAYER", "KIND", "OUTPUT", "PARAMETERS"}}, v.inputRows()...)
	if c.Plan.Drawn() {
		rows[1] = []string{"-", "normal numbers", display.Shape([]int{c.Plan.Latent()}), "-"}
	}
	for _, l := range v.Layers {
		rows = append(rows, []string{l.Name, l.Kind, display.Shape(l.Output), display.Thousands(int64(l.Params))})
	}
	rows = append(rows, []string{"", "", "total", display.Thousands(int64(v.Parameters))})
	if v.Trained < v.Parameters {
		rows = append(rows, []string{"", "", "trained", display.Thousands(int64(v.Trained))})
	}
	if v.Int8 > 0 {
		rows = append(rows, []string{"", "", "in int8", display.Thousands(int64(v.Int8))})
	}
	if v.Mixed > 0 {
		rows = append(rows, []string{"", "", "mixed", display.Thousands(int64(v.Mixed))})
	}
	if err := display.Table(out, rows); err != nil {
		return err
	}
	v.printNamed(out)
	if v.Features > 0 {
		fmt.Fprintln(out, "\n"+featureCacheNote(c, v.Features))
	}
	if c.Start != nil {
		fmt.Fprint(out, "\n", strings.Join(c.Start.Lines(), "\n"), "\n")
	}
	if len(v.Classes) > 0 {
		fmt.Fprintln(out, "\n"+display.OneLine(classLine(v.Classes)))
	}
	printExport(c, out)
	if err := errors.Join(printResolved(out, c.Spec), printWarnings(out, c.Warnings)); err != nil {
		return err
	}
	for _, note := range slices.Concat(v.Notes, []string{maskedNote(c.Job.Data), c.Job.SplitNote(), newValuesNote(c.NewValues), c.Job.PrecisionNote(), c.Job.PrefixNote(), c.Job.ScaleNote(), c.Job.MemoryNote()}) {
		if note != "" {
			fmt.Fprintln(out, "\n"+note)
		}
	}
	if err := printDuration(out, c.Duration); err != nil {
		return err
	}
	for _, note := range v.ClusterNotes {
		fmt.Fprintln(out, "\n"+note)
	}
	if v.RefitSteps > 0 {
		fmt.Fprintf(out, "\na refit on all %s records follows the training, with up to %s\n", display.Thousands(c.Job.Refit.Manifest.Records), display.Plural(v.RefitSteps, "step"))
	}
	return display.Text(out, fmt.Sprintf("\n%s; %s in %s, batches of %d in %s\n%s: ok",
		v.recordCounts(), display.Plural(v.Steps, "step"), display.Plural(v.Epochs, "epoch"), v.GlobalBatch,
		display.Plural(v.Lanes, "lane"), v.Name))
}

// recordCounts lists the sizes of the splits that the job has, as in "900 training and 100 test records".
func (v checkedView) recordCounts() string {
	counts := []string{display.Thousands(v.Records) + " training"}
	if v.Validation > 0 {
		counts = append(counts, display.Thousands(v.Validation)+" validation")
	}
	if v.TestRecords > 0 {
		counts = append(counts, display.Thousands(v.TestRecords)+" test")
	}

	last := len(counts) - 1
	if last == 0 {
		return counts[0] + " records"
	}
	return strings.Join(counts[:last], ", ") + " and " + counts[last] + " records"
}

// classLine formats the first few class names, in the order of the network's outputs.
func classLine(names []string) string {
	const most = 12
	line := "classes: " + strings.Join(names[:min(len(names), most)], ", ")
	switch {
	case len(names) > most:
		line += ", …"
	case len(names) == 2:
		line += " (positive)"
	}
	return line
}

// printExport warns before training if `lockstep export --hf` would refuse the fine-tuned model or export it with a
// caveat.
func printExport(c *jobfile.Checked, out io.Writer) {
	if len(c.Spec.Pretrained) == 0 {
		return
	}
	switch note, err := model.CheckHuggingFace(model.Parts{Job: c.Spec, Data: c.Train, Plan: c.Plan}, model.HuggingFaceOptions{}); {
	case err != nil:
		fmt.Fprintf(out, "\nthe model cannot be exported with --hf: %v\n", err)
	case note != "":
		fmt.Fprintf(out, "\nexport --hf: %s\n", note)
	}
}
