package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/weights"
)

// checked is a job file that fits its data.
type checked struct {
	job         *prepare.Job
	spec        *job.Spec
	root        string
	train       *shard.Manifest
	test, valid *shard.Manifest // nil if there is none
	plan        *nn.Plan
	start       *weights.Report // nil if the job has no start section
	steps       int             // per epoch
	warnings    []dataset.Warning
	automatic   bool
	table       *profile.Table   // of an automatic job; may be nil
	duration    *estimate.Report // may be nil
}

// check reads the data of a job and fits the network to them, as a coordinator does
// when the job is submitted.
func check(ctx context.Context, f *jobFile) (*checked, error) {
	spec, request, err := f.read(ctx)
	if err != nil {
		return nil, err
	}
	c, err := checkData(ctx, spec, request.GetDataRoot())
	if err == nil {
		c.automatic, c.table = f.completed, f.table
	}
	return c, err
}

// checkData reads the data of a job below root, and fits the network to it.
func checkData(ctx context.Context, spec *job.Spec, root string) (*checked, error) {
	j, err := prepare.Outline(ctx, spec, root)
	if err != nil {
		return nil, usageError{err}
	}
	c := &checked{job: j, spec: j.Spec, root: j.Root, train: j.Train.Manifest, plan: j.Plan, start: j.Start, steps: j.StepsPerEpoch(), warnings: j.Warnings()}
	if j.Test != nil {
		c.test = j.Test.Manifest
	}
	if j.Validation != nil {
		c.valid = j.Validation.Manifest
	}
	return c, nil
}

func newValidate(r job.Reader) *cobra.Command {
	f := jobFile{reader: r}
	var asJSON, layers, resolved bool
	cmd := &cobra.Command{
		Use:   "validate FILE",
		Short: "Check a job file and its data, and print the layers",
		Long: `Check a job file and its data as submit does, but start nothing, and print each
layer, with blocks expanded: its name, output shape and number of parameters. All
problems are listed with line, column and what was expected, up to the first layer
that does not fit. The exit code is then 2.

A job with a pretrained model is printed with the defaults that it gets, and the
memory that a worker needs.

The duration of training is estimated for this machine, and for 8 and 32 like it
with links of 1 and 10 Gbit/s, with the setting that limits the speedup. For that,
a few steps are timed, which takes up to some seconds.

With --json, one object is printed. If there are problems, its only field is
problems, a list of objects with file and message. They also have line, column and
source (the text of the line) for a problem in the file, or set for one in --set.` + autoHelp,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.path = args[0]
			out := cmd.OutOrStdout()
			ctx, end := showReadingOnTerminal(cmd.Context(), cmd.ErrOrStderr())
			c, err := check(ctx, &f)
			if err == nil && (asJSON || !resolved) {
				c.duration, err = estimate.Duration(ctx, c.job, fastestWorkers(ctx, c.spec, c.root, 0, c.job))
			}
			end()
			err = f.withoutPlaces(err)
			switch {
			case err != nil && asJSON && cmd.Context().Err() == nil:
				return errors.Join(err, jsonLine(out, problemsView{problemsOf(f.path, err)}))
			case err != nil:
				return err
			case asJSON:
				return jsonLine(out, c.view())
			case resolved:
				_, err := out.Write(c.spec.Canonical())
				return err
			}
			return errors.Join(f.printTypes(out), c.print(out, layers))
		},
	}
	f.addFlags(cmd.Flags())
	f.addAutoFlags(cmd.Flags())
	cmd.Flags().BoolVar(&layers, "layers", false, "list every layer of a pretrained model")
	cmd.Flags().BoolVar(&resolved, "resolved", false, "print only the job as it will run, with the commits and checksums of pretrained models")
	addJSON(cmd, &asJSON)
	return cmd
}

// problemsView is the output of validate --json for a job with problems.
type problemsView struct {
	Problems job.Problems `json:"problems"`
}

// problemsOf returns the problems in err, or err itself as a single problem.
func problemsOf(file string, err error) job.Problems {
	var ps job.Problems
	if !errors.As(err, &ps) {
		ps = job.Problems{{File: file, Message: err.Error()}}
	}
	return ps
}

// checkedView is the output of validate --json for a job without problems.
type checkedView struct {
	Name          string   `json:"name"`
	Records       int64    `json:"records"`
	TestRecords   int64    `json:"test_records"`
	Validation    int64    `json:"validation_records,omitempty"`
	Input         []int    `json:"input"`
	Classes       []string `json:"classes,omitempty"` // in the order of the network's outputs
	Layers        []nn.Row `json:"layers"`
	Parameters    int      `json:"parameters"`
	Trained       int      `json:"trained"`  // number of parameters that are trained
	Features      int      `json:"features"` // numbers per record that workers cache of the output of frozen layers
	StepsPerEpoch int      `json:"steps_per_epoch"`
	Steps         int      `json:"steps"`
	Epochs        int      `json:"epochs"`
	GlobalBatch   int      `json:"global_batch"`
	Lanes         int      `json:"lanes"`

	// Inputs and Outputs are absent unless the job names them.
	Inputs  []shard.Feature `json:"inputs,omitempty"`
	Outputs []outputView    `json:"outputs,omitempty"`

	// Resolved is the job with its defaults, as YAML, if it is automatic or has a pretrained model.
	Resolved string `json:"resolved,omitempty"`
	// Table has the inferred columns of an automatic job.
	Table *profile.Table `json:"table,omitempty"`

	Duration *estimate.Report `json:"duration,omitempty"`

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

func (c *checked) outputs() (all []outputView) {
	for _, o := range c.plan.Outputs() {
		if o.Name != "" {
			all = append(all, outputView{From: o.Name, Target: o.Target.Name, Loss: o.Loss, Classes: o.Target.Names})
		}
	}
	return all
}

// inputRows returns the first rows of the table of layers.
func (v checkedView) inputRows() [][]string {
	if len(v.Inputs) == 0 {
		return [][]string{{"-", "input", shape(v.Input), "-"}}
	}
	var rows [][]string
	for _, in := range v.Inputs {
		size := shape(in.Shape)
		if in.Variable {
			size = "up to " + size
		}
		rows = append(rows, []string{in.Name, "input", size, "-"})
	}
	return rows
}

// printNamed lists the columns of named inputs and the targets of outputs.
func (v checkedView) printNamed(out io.Writer) {
	if len(v.Inputs)+len(v.Outputs) > 0 {
		fmt.Fprintln(out)
	}
	for _, in := range v.Inputs {
		line := fmt.Sprintf("input %s: %s", in.Name, strings.Join(in.Columns, ", "))
		if in.Tokens > 0 {
			line += fmt.Sprintf("; a vocabulary of %s tokens", thousands(int64(in.Tokens)))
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

func (c *checked) view() checkedView {
	steps, epochs := c.spec.Length(c.steps)
	count := func(m *shard.Manifest) int64 {
		if m == nil {
			return 0
		}
		return m.Records
	}
	var resolved string
	if len(c.spec.Pretrained) > 0 || c.automatic {
		resolved = string(c.spec.Canonical())
	}
	return checkedView{
		Name: c.spec.Name, Records: c.train.Records, TestRecords: count(c.test), Validation: count(c.valid), Input: c.train.Input.Shape, Classes: c.train.Fit.Classes, Layers: c.plan.Table(), Parameters: c.plan.Parameters(),
		Inputs: c.train.Input.Features, Outputs: c.outputs(), Resolved: resolved, Table: c.table, Duration: c.duration,
		Trained: c.plan.Trained(), Features: c.plan.Features(), Start: c.start, Warnings: c.warnings, StepsPerEpoch: c.steps, Steps: steps, Epochs: epochs, GlobalBatch: c.spec.GlobalBatch, Lanes: c.spec.Lanes,
	}
}

func (c *checked) print(out io.Writer, allLayers bool) error {
	v := c.view()
	if !allLayers {
		v.Layers = compactLayers(c.spec, v.Layers)
	}
	rows := append([][]string{{"LAYER", "KIND", "OUTPUT", "PARAMETERS"}}, v.inputRows()...)
	if c.plan.Drawn() {
		rows[1] = []string{"-", "normal numbers", shape([]int{c.plan.Latent()}), "-"}
	}
	for _, l := range v.Layers {
		rows = append(rows, []string{l.Name, l.Kind, shape(l.Output), thousands(int64(l.Params))})
	}
	rows = append(rows, []string{"", "", "total", thousands(int64(v.Parameters))})
	if v.Trained < v.Parameters {
		rows = append(rows, []string{"", "", "trained", thousands(int64(v.Trained))})
	}
	if err := table(out, rows); err != nil {
		return err
	}
	v.printNamed(out)
	if v.Features > 0 {
		fmt.Fprintln(out, "\n"+c.kept(v.Features))
	}
	if c.start != nil {
		fmt.Fprint(out, "\n", strings.Join(c.start.Lines(), "\n"), "\n")
	}
	if len(v.Classes) > 0 {
		fmt.Fprintln(out, "\n"+classLine(v.Classes))
	}
	c.printExport(out)
	if err := errors.Join(printResolved(out, c.spec), printWarnings(out, c.warnings)); err != nil {
		return err
	}
	if note := c.job.MemoryNote(); note != "" {
		fmt.Fprintln(out, "\n"+note)
	}
	if err := printDuration(out, c.duration); err != nil {
		return err
	}
	validation := ""
	if v.Validation > 0 {
		validation = "and " + thousands(v.Validation) + " validation "
	}
	return printText(out, fmt.Sprintf("\n%s training %sand %s test records; %s in %s, batches of %d in %s\n%s: ok",
		thousands(v.Records), validation, thousands(v.TestRecords), plural(v.Steps, "step"), plural(v.Epochs, "epoch"), v.GlobalBatch,
		plural(v.Lanes, "lane"), v.Name))
}

// classLine lists the first classes in the order of the network's outputs.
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

// kept explains which records workers cache the output of frozen layers for.
func (c *checked) kept(features int) string {
	records := "for training and test records"
	if len(c.spec.Augment) > 0 {
		records = "only for test records, because training records are augmented"
	}
	if c.spec.Workers.Features == 0 {
		records = "for no records, because workers.features is 0"
	}
	return fmt.Sprintf("frozen layers compute %s per record, which workers cache %s", plural(features, "number"), records)
}

// shape formats the shape of a record, such as 28x28x1.
func shape(dims []int) string {
	words := make([]string, len(dims))
	for i, d := range dims {
		words[i] = fmt.Sprint(d)
	}
	return dash(strings.Join(words, "x"))
}
