package modelcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/workflow/crossval"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// foldColumn is the name of the output column that says which cross-validation fold a prediction comes from.
const foldColumn = "fold"

// FoldPredictions writes the out-of-fold predictions of a cross-validation, in the same formats as `lockstep predict`.
type FoldPredictions struct{ predict predicting }

// AddFlags adds the flags with which `lockstep cv` writes out-of-fold predictions.
func (o *FoldPredictions) AddFlags(f *pflag.FlagSet) {
	f.StringVarP(&o.predict.out, "out", "o", "", "file for the out-of-fold predictions: .csv, .parquet, .json or .jsonl")
	f.StringSliceVar(&o.predict.keep, "keep", nil, "columns to write beside the predictions: --keep id,name")
	f.StringVar(&o.predict.top, "top", "", "write this many of the likeliest classes with their probabilities, or all")
}

// File returns the output file for the predictions, or "" if none was requested.
func (o *FoldPredictions) File() string { return o.predict.out }

// Outputs returns that file for outfile.Guard. Call Check first.
func (o *FoldPredictions) Outputs() []outfile.Output { return o.predict.outputs() }

// Check validates the flags for the out-of-fold predictions.
func (o *FoldPredictions) Check() error {
	if o.predict.out == "" {
		return nil
	}
	o.predict.grid = "1x1"
	if err := o.predict.check(); err != nil {
		return err
	}
	if o.predict.columns > 0 {
		return usererr.Usage(fmt.Errorf("--out %s: expected the name of a table file, such as predictions.csv", o.predict.out))
	}
	if slices.Contains(o.predict.keep, foldColumn) {
		return usererr.Usage(errors.New("--keep fold: the predictions already have a column named fold; remove it from --keep, or rename the column in your table"))
	}
	return outfile.Check(o.predict.out)
}

// CheckKept returns an error if --keep lists a column that the data does not have. Call it before training, so that the
// mistake is found early.
func (o *FoldPredictions) CheckKept(ctx context.Context, j *prepare.Job) error {
	if o.predict.out == "" || len(o.predict.keep) == 0 {
		return nil
	}
	records, err := dataset.StreamSplit(j.Spec.Data, j.Root, j.Test.Manifest)
	if err != nil {
		return err
	}
	records.Keep = o.predict.keep
	return records.Each(ctx, func(*dataset.Record) error { return nil })
}

// Save applies each fold's model to that fold's test records, and writes all predictions to the file as one table.
func (o *FoldPredictions) Save(ctx context.Context, v *crossval.CrossValidation, folds []*crossval.Fold, root string) error {
	return o.predict.replace(ctx, v.On.Log, func(w io.Writer) error { return o.write(ctx, w, v, folds, root) })
}

func (o *FoldPredictions) write(ctx context.Context, out io.Writer, v *crossval.CrossValidation, folds []*crossval.Fold, root string) error {
	columns, warn := o.predict, v.On.Log
	columns.keep = append([]string{foldColumn}, o.predict.keep...)
	var w *predictionWriter
	for _, f := range folds {
		use := modelUse{path: f.File(v.Models, ".safetensors"), split: "test", stderr: func() io.Writer { return warn },
			job: jobfile.File{Reader: v.File.Reader, Path: f.File(v.Models, ".yaml"), DataRoot: root}}
		if err := os.WriteFile(use.job.Path, f.Spec.Canonical(), 0o600); err != nil {
			return err
		}
		m, err := use.open(ctx)
		if err != nil {
			return err
		}
		if w == nil {
			w = columns.predictionWriter(out, m)
		}
		if w.lacksLogits() {
			m.Close()
			return usererr.Usage(dataset.ErrGenerates)
		}
		failed, err := o.predict.each(ctx, m, func(p model.Prediction, err error) error {
			p.Kept = append([]string{strconv.Itoa(f.Number)}, p.Kept...)
			return w.write(p, err)
		})
		m.Close()
		if err := failed.report(warn, err); err != nil {
			return err
		}
		if err := failed.tolerate(warn); err != nil {
			return err
		}
	}
	return w.close(warn)
}
