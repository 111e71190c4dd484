// Package crossval runs a k-fold cross-validation, for `lockstep cv` and pkg/lockstep. Each fold is an
// ordinary job whose test set is one part of the training data.
package crossval

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/jobinput/autojob"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// CrossValidation trains and tests a job on each fold of its training data.
type CrossValidation struct {
	File  jobfile.File
	On    runner.Target
	Runs  runlog.Folder
	Count int // Count is the number of folds.
	// Models is the folder to which each fold's model is written (see Fold.File). If it is empty, no models are
	// downloaded.
	Models string

	// The following callbacks may be nil. Check is called for each fold, with its prepared data, before any fold is
	// trained. Observe receives the training progress. Finished is called after each fold has been trained.
	Check    func(context.Context, *prepare.Job) error
	Observe  runner.Observer
	Finished func(*Fold)
}

// Read loads the job. It also returns the data root, the directory against which the job's relative data paths are
// resolved.
func (v *CrossValidation) Read(ctx context.Context) (*job.Spec, string, error) {
	if v.Count < 2 {
		return nil, "", usererr.Usage(fmt.Errorf("--folds %d: expected at least 2", v.Count))
	}
	v.On.Attach = runner.AttachCancelled
	spec, request, err := v.On.Read(ctx, &v.File)
	return spec, request.GetDataRoot(), err
}

// Plan returns the folds, each with its own job. It also reads and checks each fold's data, unless the data files exist
// only on the cluster.
func (v *CrossValidation) Plan(ctx context.Context, spec *job.Spec, root string) ([]*Fold, error) {
	split, err := foldFields(spec.Data, v.Count)
	if err != nil {
		return nil, err
	}
	if path := spec.Data.Test.Path; path != "" {
		display.Warn(v.On.Log, fmt.Sprintf("lockstep: warning: cross-validation splits only the training data, so the test set %s is not used", path))
	}
	// On a running cluster, the data may exist only there. The folds then cannot be checked in advance.
	local := true
	if v.On.Remote && v.Models == "" {
		_, err := spec.Data.FilesBelow(ctx, root)
		local = err == nil
	}
	ctx, end := display.Reading(ctx, v.On.Log)
	defer end()
	var folds []*Fold
	for number := 1; number <= v.Count; number++ {
		f := &Fold{Number: number, Test: maps.Clone(split)}
		f.Test["fold"] = number
		if f.Spec, err = v.jobOf(ctx, f, spec, root); err != nil {
			return nil, usererr.Usage(err)
		}
		f.given = &jobfile.Job{Spec: f.Spec, Root: root}
		folds = append(folds, f)
		if !local {
			continue
		}
		j, err := f.given.Resolve(ctx)
		if err != nil {
			return nil, err
		}
		if v.Check != nil {
			if err := v.Check(ctx, j); err != nil {
				return nil, usererr.Usage(err)
			}
		}
		f.TrainRecords, f.TestRecords, f.Baselines = j.Train.Manifest.Records, j.Test.Manifest.Records, j.Baselines()
	}
	return folds, nil
}

// jobOf returns the job that trains one fold. If the job was derived automatically from a table, the column types are
// inferred again without the fold's test rows.
func (v *CrossValidation) jobOf(ctx context.Context, f *Fold, spec *job.Spec, root string) (*job.Spec, error) {
	if v.File.Table == nil || !spec.Has("data.target") {
		return v.File.Reader.Decode(v.File.Path, spec.Text(), f.settings(spec))
	}
	own, err := v.File.CompleteWith(ctx, root, f.settings(spec))
	if err != nil {
		return nil, fmt.Errorf("fold %d: %w", f.Number, err)
	}

	// Report the columns whose inferred type differs from their type in the job for the whole table.
	usual, _ := spec.Value("data.columns").(map[string]any)
	types, _ := own.Value("data.columns").(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(types)) {
		if types[name] != usual[name] {
			fmt.Fprintf(v.On.Log, "lockstep: the training rows of fold %d give column %q the type %v\n", f.Number, name, types[name])
		}
	}
	return own, nil
}

// foldFields returns the settings for the job's data.test section that all folds share. The caller adds the fold
// number.
func foldFields(data dataset.Spec, folds int) (map[string]any, error) {
	classes := true
	switch o := data.Options.(type) {
	case *dataset.Images:
	case *dataset.Arrays:
		// Do not stratify the folds by default, because a record may have a label for each position instead of a single
		// class.
		classes = false
	case *dataset.CSV:
		classes = o.Columns[o.Target] == "category"
	default:
		return nil, usererr.Usage(fmt.Errorf("cv needs a table, arrays or a folder of images, but the data has format %s; hold out a test set and use `lockstep train`", data.Format))
	}
	// Keep the grouping or time order of the job's own splits. If it has neither, stratify the folds by class.
	split := autojob.SplitBy(cmp.Or(data.Test.Group, data.Validation.Group), cmp.Or(data.Test.Time, data.Validation.Time))
	if len(split) == 0 && classes || data.Test.Stratify {
		split["stratify"] = true
	}
	// Rows that a column marks as test stay out of all folds, like the rows of a test file.
	if column := cmp.Or(data.Test.Column, data.Validation.Column); column != "" {
		split["column"] = column
	}
	if data.Test.Copies != "" {
		split["copies"] = data.Test.Copies
	}
	split["folds"] = folds
	if data.Test.Seed != 0 {
		split["seed"] = data.Test.Seed
	}
	return split, nil
}

// Run trains the folds one after the other.
func (v *CrossValidation) Run(ctx context.Context, folds []*Fold, root string) (Summary, error) {
	if err := v.On.Size(ctx, &v.File, folds[0].given); err != nil {
		return Summary{}, err
	}
	err := v.On.With(ctx, func(ctx context.Context, c *runner.Conn) error {
		for _, f := range folds {
			if err := v.train(ctx, c, f, root); err != nil {
				return fmt.Errorf("fold %d: %w", f.Number, err)
			}
			if v.Finished != nil {
				v.Finished(f)
			}
		}

		// Mark the results as delivered only after the last fold. If the command is interrupted and run again, it then
		// reuses the finished folds instead of retraining them.
		for _, f := range folds {
			c.Delivered(ctx, f.Result.Job)
		}
		return nil
	})
	return summarize(folds), err
}

// train runs one fold as a job and records it in the local run history. It downloads the fold's model if the user asked
// for models.
func (v *CrossValidation) train(ctx context.Context, c *runner.Conn, f *Fold, root string) error {
	began := time.Now()
	answer, err := c.QueueJob(ctx, f.given, &pb.SubmitRequest{JobYaml: f.Spec.Text(), FileName: v.File.Path, DataRoot: root})
	if err != nil {
		return err
	}
	if f.Number == 1 { // Print the cluster's notes only for the first fold, because the other folds would repeat them.
		for _, note := range answer.GetNotes() {
			display.Warn(v.On.Log, display.OneLine(display.SpellOut(ctx, note)))
		}
	}
	path, id := v.File.Path, answer.GetJobId()
	if v.File.IsData() {
		path = ""
	}
	runLog := v.Runs.Keep(f.Spec.Name, path, append(slices.Clone(v.File.Overrides), f.settings(f.Spec)...), v.On.Log)
	runLog.Describe(ctx, c.Client, id)
	j, err := c.Await(ctx, id, runLog.Update, v.Observe)
	runLog.End(context.WithoutCancel(ctx), c.Client, j, "")
	if err != nil {
		return err
	}
	// The training result is about to overwrite the fold's baselines, which are the scores of trivial predictors that
	// Plan has computed. Save them first.
	baselines := f.Baselines
	f.Result = runner.NewResult(j, v.On.Local.Workers, time.Since(began))
	f.Baselines = baselines
	if err := runner.Outcome(j); err != nil {
		return err
	}

	f.NewValues = v.On.MeasureNewValues(ctx, f.given)
	v.Runs.SetNewValues(runLog.ID(), f.NewValues, v.On.Log)
	if ctx.Err() != nil || v.Models == "" {
		return ctx.Err()
	}
	return outfile.Download(ctx, outfile.From(c.Client, v.File.Reader.Decoding.Cache, false), id, f.File(v.Models, ".safetensors"))
}
