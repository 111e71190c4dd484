package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// foldColumn is the column of out-of-fold predictions that holds the number of the fold.
const foldColumn = "fold"

// setting returns the --set that turns the job into that of the fold.
func (f *fold) setting() string {
	text, _ := json.Marshal(f.Test) // of texts, integers and booleans; YAML reads JSON
	return "data.test=" + string(text)
}

// file returns the path of one of the fold's files in a folder.
func (f *fold) file(folder, extension string) string {
	return filepath.Join(folder, strconv.Itoa(f.Number)+extension)
}

// line returns the result of the fold as text.
func (f *fold) line(folds int) string {
	words := []string{fmt.Sprintf("fold %d/%d", f.Number, folds)}
	if f.TestRecords > 0 {
		words = append(words, fmt.Sprintf("%s training, %s test records", thousands(f.TrainRecords), thousands(f.TestRecords)))
	}
	words = append(words, "loss "+number(float64(f.Loss)))
	for _, name := range slices.Sorted(maps.Keys(f.Metrics)) {
		words = append(words, name+" "+number(float64(f.Metrics[name])))
	}
	return strings.Join(words, gap)
}

// describeFolds says how the folds are made.
func describeFolds(folds []*fold) string {
	how := "at random"
	switch test := folds[0].spec.Data.Test; {
	case test.Time != "":
		how = fmt.Sprintf("with expanding windows by %q", test.Time)
	case test.Group != "":
		how = fmt.Sprintf("grouped by %q", test.Group)
	case test.Stratify:
		how = "stratified"
	}
	return fmt.Sprintf("cross-validation in %d folds, %s", len(folds), how)
}

// spread is the mean and the sample standard deviation of a result over the folds.
type spread struct {
	Mean jobjson.Number `json:"mean"`
	Std  jobjson.Number `json:"std"`
}

func spreadOf(folds []*fold, value func(*fold) float64) spread {
	var mean, squares float64
	for _, f := range folds {
		mean += value(f)
	}
	mean /= float64(len(folds))
	for _, f := range folds {
		d := value(f) - mean
		squares += float64(d * d)
	}
	return spread{jobjson.Number(mean), jobjson.Number(math.Sqrt(squares / float64(len(folds)-1)))}
}

func (s spread) String() string { return number(float64(s.Mean)) + " ± " + number(float64(s.Std)) }

// cvSummary is the output of cv --json.
type cvSummary struct {
	Folds     []*fold           `json:"folds"`
	Loss      spread            `json:"loss"`
	Metrics   map[string]spread `json:"metrics"`
	Baselines []baselineSpread  `json:"baselines,omitempty"`
}

// baselineSpread is a dataset.Baseline over the folds.
type baselineSpread struct {
	Metric string `json:"metric"`
	Target string `json:"target,omitempty"`
	spread
}

func summarize(folds []*fold) cvSummary {
	s := cvSummary{Folds: folds, Loss: spreadOf(folds, func(f *fold) float64 { return float64(f.Loss) }), Metrics: map[string]spread{}}
	for name := range folds[0].Metrics {
		s.Metrics[name] = spreadOf(folds, func(f *fold) float64 { return float64(f.Metrics[name]) })
	}
	for _, first := range folds[0].Baselines {
		s.Baselines = append(s.Baselines, baselineSpread{first.Metric, first.Target, spreadOf(folds, func(f *fold) float64 {
			if i := slices.IndexFunc(f.Baselines, func(b *dataset.Baseline) bool { return b.Target == first.Target }); i >= 0 {
				return f.Baselines[i].Value
			}
			return math.NaN()
		})})
	}
	return s
}

func (s cvSummary) print(out io.Writer, asJSON bool) error {
	if asJSON {
		return jsonLine(out, s)
	}
	lines := []string{fmt.Sprintf("mean ± standard deviation of %d folds:", len(s.Folds)), "  loss " + s.Loss.String()}
	for _, name := range slices.Sorted(maps.Keys(s.Metrics)) {
		lines = append(lines, fmt.Sprintf("  %s %s", name, s.Metrics[name]))
	}
	for _, b := range s.Baselines {
		answer := "the mean"
		if b.Metric == "accuracy" {
			answer = "the most frequent class"
		}
		if b.Target != "" {
			answer += " of " + b.Target
		}
		lines = append(lines, fmt.Sprintf("to beat: always predicting %s has %s %s", answer, b.Metric, b.spread))
	}
	return printText(out, strings.Join(lines, "\n"))
}

// checkKept reports a column of --keep that the data lacks, before any fold is trained.
func (v *crossValidation) checkKept(ctx context.Context, j *prepare.Job) error {
	if v.predict.out == "" || len(v.predict.keep) == 0 {
		return nil
	}
	records, err := dataset.StreamSplit(j.Spec.Data, j.Root, j.Test.Manifest)
	if err != nil {
		return err
	}
	records.Keep = v.predict.keep
	return records.Each(ctx, func(*dataset.Record) error { return nil })
}

// writePredictions writes what the model of each fold predicts for its test records.
func (v *crossValidation) writePredictions(ctx context.Context, out, warn io.Writer, folds []*fold, root, models string) error {
	columns := v.predict
	columns.keep = append([]string{foldColumn}, v.predict.keep...)
	var w *predictionWriter
	for _, f := range folds {
		use := modelUse{path: f.file(models, ".safetensors"), split: "test", threads: runtime.GOMAXPROCS(0), stderr: func() io.Writer { return warn },
			job: jobFile{reader: v.file.reader, path: f.file(models, ".yaml"), dataRoot: root}}
		if err := os.WriteFile(use.job.path, f.spec.Canonical(), 0o600); err != nil {
			return err
		}
		m, err := use.open(ctx)
		if err != nil {
			return err
		}
		if w == nil {
			w = columns.predictionWriter(out, m)
		}
		failed, err := v.predict.each(ctx, m, func(p model.Prediction, err error) error {
			p.Kept = append([]string{strconv.Itoa(f.Number)}, p.Kept...)
			return w.write(newPredictionView(p, err, columns.keep, w.table.top))
		})
		m.Close()
		if err := failed.report(warn, err); err != nil {
			return err
		}
	}
	return errors.Join(w.close(), w.table.report(warn))
}
