//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"path"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// compareOutliers measures the error of mixed-precision gradients, with and without the special handling of outlier
// channels.
func compareOutliers(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	var o outlierStudy
	flags.StringVar(&o.data, "data", ".", "the folder with text/ag-news, text/tinyshakespeare and images/clothing-96px")
	flags.StringVar(&o.sets, "set", "", "overrides of the jobs, with spaces between them")
	flags.IntVar(&o.batches, "batches", 3, "each gives one figure")
	flags.IntVar(&o.steps, "steps", 0, "train this long first, and compare the first channels with ones that are chosen anew")
	return func(ctx context.Context, w io.Writer) (err error) {
		if o.eng, err = tensor.New(tensor.Config{Threads: 1}); err != nil {
			return err
		}
		defer o.eng.Close()

		fmt.Fprint(w, "\n| model | outlier channels | whole gradient, % | median matrix, % |\n| --- | --- | ---: | ---: |\n")
		for _, m := range append(publishedJobs(), publishedJob{"HuggingFaceTB/SmolLM2-1.7B-Instruct", "lora", publishedTokens}) {
			name := path.Base(m.model) + ":" + m.mode
			if flags.NArg() > 0 && !slices.Contains(flags.Args(), name) {
				continue
			}
			if err := o.write(ctx, w, name, m.text(1)); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			debug.FreeOSMemory()
		}
		return nil
	}
}

type outlierStudy struct {
	eng            *tensor.Engine
	data, sets     string
	batches, steps int
}

// write measures the gradient errors of one job, and writes them as table rows. text is the job file.
func (o outlierStudy) write(ctx context.Context, w io.Writer, name, text string) (err error) {
	sets := fmt.Sprintf("precision=mixed edition=10 arithmetic=fast steps=%d %s", max(o.steps, 1), o.sets)
	r, err := newAccuracyRun(ctx, o.eng, text, o.data, strings.Fields(sets)...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.trainSet.Close(), r.testSet.Close()) }()

	first, err := r.trainFor(o.steps)
	if err != nil {
		return err
	}
	exact, err := r.variant(first.ParamTensors(), func(s *nn.Spec) { s.Mixed = false })
	if err != nil {
		return err
	}
	want, err := o.gradients(r, exact)
	if err != nil {
		return err
	}
	row := func(channels string, t *nn.Trainer) error {
		got, err := o.gradients(r, t)
		if err == nil {
			fmt.Fprintf(w, "| %s | %s | %s |\n", name, channels, gradientErrors(got, want))
		}
		return err
	}

	without, err := r.variant(first.ParamTensors(), func(s *nn.Spec) { s.OutlierChannels = false })
	if err != nil {
		return err
	}
	if err := errors.Join(row("none", without), row("of the start", first)); err != nil || o.steps == 0 {
		return err
	}

	anew, err := r.variant(first.ParamTensors(), func(*nn.Spec) {})
	if err != nil {
		return err
	}
	return row(fmt.Sprintf("of step %d, %.0f %% the same", o.steps, 100*commonChannels(first, anew)), anew)
}

// gradients returns the gradient tensors for each of the first o.batches training batches.
func (o outlierStudy) gradients(r *accuracyRun, t *nn.Trainer) (all [][]nn.Tensor, err error) {
	batches := r.trainSet.BatchReader(r.Train.Dealer)
	for step := range o.batches {
		b, err := batches.Read([]int{0}, 0, step)
		if err != nil {
			return nil, err
		}
		in, err := t.Inspect(b)
		if err != nil {
			return nil, err
		}
		all = append(all, in.Gradients)
	}
	return all, nil
}

// gradientErrors formats two table cells, each with one relative error per batch. The first cell has the error of the
// whole gradient. The second has the median error over the weight matrices.
func gradientErrors(got, want [][]nn.Tensor) string {
	var whole, median []string
	for b := range want {
		var allErrors, allSquares float64
		var matrices []float64
		for i, t := range want[b] {
			difference, squares := squaredError(got[b][i].F32, t.F32)
			allErrors += difference
			allSquares += squares
			if len(t.Shape) > 1 && squares > 0 {
				matrices = append(matrices, difference/squares)
			}
		}

		slices.Sort(matrices)
		whole = append(whole, fmt.Sprintf("%.1f", 100*math.Sqrt(allErrors/allSquares)))
		median = append(median, fmt.Sprintf("%.1f", 100*math.Sqrt(matrices[len(matrices)/2])))
	}
	return strings.Join(whole, ", ") + " | " + strings.Join(median, ", ")
}

// commonChannels compares the outlier channels that two trainers have chosen. It returns the fraction of the first
// trainer's channels that the second has also chosen.
func commonChannels(a, b *nn.Trainer) float64 {
	at := slices.IndexFunc(a.ParamTensors(), isOutlierTensor)
	ofA, ofB := a.ParamTensors()[at], b.ParamTensors()[at]

	common, each := 0, ofA.Shape[1]
	for i, channel := range ofA.F32 {
		if slices.Contains(ofB.F32[i/each*each:][:each], channel) {
			common++
		}
	}
	return float64(common) / float64(len(ofA.F32))
}

func isOutlierTensor(t nn.Tensor) bool { return t.Name == graph.OutlierTensor }
