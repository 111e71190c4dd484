package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const cvHelp = `Run a k-fold cross-validation: train the job once per fold, and print each fold's
test results, and their mean and standard deviation beside the baseline.

The folds divide the training data of a table or a folder of images, and replace
the job's test set. Every record is tested exactly once. Folds are stratified for
classes, and keep groups together if the job splits by group. If it splits by
time, each fold tests a later period and trains on all earlier rows.
Preprocessing is fitted per fold.

The jobs run on a temporary cluster on this machine or, with -c, on a running one.
--out writes the out-of-fold predictions as predict does, with a column fold.

With --json, progress goes to stderr, and stdout has one object: folds (each as
from train --json, with fold, train_records, test_records and test, the job's
data.test), loss, metrics and baselines (each with mean and std).`

// crossValidation trains and tests a job on each fold of its training data.
type crossValidation struct {
	training
	session session
	send    upload
	count   int
	predict predicting
}

// fold is one job of a cross-validation.
type fold struct {
	result
	Number       int            `json:"fold"`
	Test         map[string]any `json:"test"`
	TrainRecords int64          `json:"train_records,omitempty"`
	TestRecords  int64          `json:"test_records,omitempty"`

	spec *job.Spec
}

func newCV(r job.Reader) *cobra.Command {
	v := crossValidation{training: training{file: jobFile{reader: r}, cluster: localcluster.Config{Coordinators: 1}}}
	cmd := &cobra.Command{
		Use:     "cv FILE",
		Short:   "Cross-validate a job file or a table",
		Long:    cvHelp + autoHelp,
		Example: "  lockstep cv customers.csv --target churn\n  lockstep cv visits.csv --target cost --split-group patient\n  lockstep cv job.yaml --folds 10 --out predictions.csv --keep id",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			v.file.path, v.chooseWorkers = args[0], !cmd.Flags().Changed("workers")
			return v.file.withoutPlaces(v.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr()))
		},
	}
	f := cmd.Flags()
	f.IntVarP(&v.count, "folds", "k", 5, "number of folds")
	v.file.addFlags(f)
	v.file.addAutoFlags(f)
	f.Lookup("test").Hidden = true
	f.IntVarP(&v.cluster.Workers, "workers", "n", 0, "number of workers on this machine (default: as many as suit the job and the cores)")
	f.IntVar(&v.cluster.Threads, "threads", 0, "threads per worker (default: all cores, divided among the workers)")
	v.session.addFlags(f)
	v.session.coordinators = nil
	f.Lookup("coordinators").DefValue = "[]"
	v.send.addFlag(f)
	f.StringVarP(&v.predict.out, "out", "o", "", "file for the out-of-fold predictions: .csv, .parquet, .json or .jsonl")
	f.StringSliceVar(&v.predict.keep, "keep", nil, "columns to write beside the predictions: --keep id,name")
	f.StringVar(&v.predict.top, "top", "", "write this many of the likeliest classes with their probabilities, or all")
	v.runs.addFlag(f)
	addJSON(cmd, &v.asJSON)
	return cmd
}

func (v *crossValidation) onCluster() bool { return len(v.session.coordinators) > 0 }

// run checks all folds, trains them one after the other, and prints the summary.
func (v *crossValidation) run(ctx context.Context, stdout, stderr io.Writer) error {
	if err := v.checkFlags(); err != nil {
		return err
	}
	if v.onCluster() {
		v.file.permit = func(ctx context.Context, r *pb.SubmitRequest) error {
			return v.session.ask(ctx, func(ctx context.Context, c *client.Client) error { return c.MaySubmit(ctx, r) })
		}
	}
	spec, request, err := v.file.read(ctx)
	if err != nil {
		return err
	}
	show, root := stdout, request.GetDataRoot()
	if v.asJSON {
		show = stderr
	}
	if err := v.file.printTypes(show); err != nil {
		return err
	}
	folds, err := v.plan(ctx, spec, root, stderr)
	if err != nil {
		return err
	}
	models, err := os.MkdirTemp("", "lockstep-cv-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(models)
	fmt.Fprintln(show, describeFolds(folds))
	err = v.connect(ctx, folds[0].spec, root, stderr, func(ctx context.Context, c *client.Client) error {
		for _, f := range folds {
			if err := v.train(ctx, c, f, root, models, stderr); err != nil {
				return fmt.Errorf("fold %d: %w", f.Number, err)
			}
			fmt.Fprintln(show, f.line(len(folds)))
		}
		return nil
	})
	if err == nil {
		err = summarize(folds).print(stdout, v.asJSON)
	}
	if err != nil || v.predict.out == "" {
		return err
	}
	if err := replaceFile(v.predict.out, func(w io.Writer) error { return v.writePredictions(ctx, w, stderr, folds, root, models) }); err != nil {
		return err
	}
	return printText(show, "predictions "+v.predict.out)
}

func (v *crossValidation) checkFlags() error {
	if v.count < 2 {
		return usageError{fmt.Errorf("--folds %d: expected at least 2", v.count)}
	}
	if v.predict.out == "" {
		return nil
	}
	v.predict.grid = "1x1"
	if err := v.predict.check(); err != nil {
		return err
	}
	if v.predict.columns > 0 {
		return usageError{fmt.Errorf("--out %s: expected a table, such as predictions.csv", v.predict.out)}
	}
	if slices.Contains(v.predict.keep, foldColumn) {
		return usageError{errors.New("--keep fold: the predictions have a column of that name; leave it out, or rename it in the table")}
	}
	return checkOut(v.predict.out)
}

// plan returns the folds. It checks their data, unless only the cluster has it.
func (v *crossValidation) plan(ctx context.Context, spec *job.Spec, root string, warn io.Writer) ([]*fold, error) {
	split, err := foldFields(spec.Data, v.count)
	if err != nil {
		return nil, err
	}
	if path := spec.Data.Test.Path; path != "" {
		fmt.Fprintf(warn, "lockstep: warning: the folds divide the training data; the test set %s is not used\n", path)
	}
	local := true
	if v.onCluster() && v.predict.out == "" {
		_, err := spec.Data.FilesBelow(ctx, root)
		local = err == nil
	}
	ctx, end := showReading(ctx, warn)
	defer end()
	var folds []*fold
	for number := 1; number <= v.count; number++ {
		f := &fold{Number: number, Test: maps.Clone(split)}
		f.Test["fold"] = number
		if f.spec, err = v.file.reader.Decode(v.file.path, spec.Canonical(), []string{f.setting()}); err != nil {
			return nil, usageError{err}
		}
		if folds = append(folds, f); !local {
			continue
		}
		j, err := prepare.Resolve(ctx, f.spec, root)
		if err != nil {
			return nil, usageError{err}
		}
		if err := v.checkKept(ctx, j); err != nil {
			return nil, usageError{err}
		}
		f.TrainRecords, f.TestRecords, f.Baselines = j.Train.Manifest.Records, j.Test.Manifest.Records, j.Baselines()
	}
	return folds, nil
}

// foldFields returns the field data.test of all folds, without the number of the fold.
func foldFields(data dataset.Spec, folds int) (map[string]any, error) {
	classes := true
	switch o := data.Options.(type) {
	case *dataset.Images:
	case *dataset.CSV:
		classes = o.Columns[o.Target] == "category"
	default:
		return nil, usageError{fmt.Errorf("cv needs a table or a folder of images, but the data has format %s; hold out a test set and use `lockstep train`", data.Format)}
	}
	split := splitBy(cmp.Or(data.Test.Group, data.Validation.Group), cmp.Or(data.Test.Time, data.Validation.Time))
	if len(split) == 0 && (classes || data.Test.Stratify) {
		split["stratify"] = true
	}
	if split["folds"] = folds; data.Test.Seed != 0 {
		split["seed"] = data.Test.Seed
	}
	return split, nil
}

// connect calls do with a client of the user's cluster, or of a temporary one.
func (v *crossValidation) connect(ctx context.Context, spec *job.Spec, root string, warn io.Writer, do func(context.Context, *client.Client) error) error {
	if v.onCluster() {
		if v.file.fetched && v.send == "auto" { // the copies are here, and nowhere else
			v.send = "always"
		}
		return v.session.follow(ctx, do)
	}
	if err := v.countWorkers(ctx, spec, root, warn); err != nil {
		return err
	}
	return withCluster(ctx, v.cluster, warn, func(ctx context.Context, c *client.Client, _ *localcluster.Cluster) error {
		defer v.runs.show(ctx, warn)()
		return do(ctx, c)
	})
}

// train runs a fold as a job and records it as a run. For predictions, it downloads the model into a folder.
func (v *crossValidation) train(ctx context.Context, c *client.Client, f *fold, root, models string, warn io.Writer) (err error) {
	began := time.Now()
	request := &pb.SubmitRequest{JobYaml: f.spec.Canonical(), FileName: v.file.path, DataRoot: root}
	var answer *pb.SubmitResponse
	if v.onCluster() {
		answer, err = v.send.submit(ctx, c, f.spec, request, warn)
	} else {
		answer, err = submitJob(ctx, c, request, warn)
	}
	if err != nil {
		return err
	}
	if f.Number == 1 { // the other folds would repeat them
		for _, note := range answer.GetNotes() {
			fmt.Fprintln(warn, note)
		}
	}
	path, id := v.file.path, answer.GetJobId()
	if v.file.isData() {
		path = ""
	}
	k := v.runs.keep(f.spec.Name, path, append(slices.Clone(v.file.overrides), f.setting()), warn)
	k.describe(ctx, c, id)
	j, err := watch(ctx, c, v.file.reader, id, io.Discard, k.update)
	if ctx.Err() != nil { // do not leave the job on the cluster
		late, done := context.WithTimeout(context.WithoutCancel(ctx), answerTimeout)
		defer done()
		if cancelled, err := c.Cancel(late, id); err == nil {
			j = cancelled
		}
	}
	k.end(context.WithoutCancel(ctx), c, j, "")
	if err != nil {
		return err
	}
	baselines := f.Baselines
	f.result = newResult(j, v.cluster.Workers, time.Since(began))
	f.Baselines = baselines
	if err := outcome(j); err != nil || v.predict.out == "" {
		return err
	}
	return download(ctx, c, id, f.file(models, ".safetensors"))
}
