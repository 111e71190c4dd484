package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/internal/base/cost"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

const heading = `# Time to quality with the field scale

Run at commit %s, with the trainings in [quality.jsonl](quality.jsonl).

**Quality is measured by real training; all times are estimates** of the cost model, for cores of 90 GFLOP/s.
[The method](../quality/README.md) explains the columns and how to train the rows that are missing.
`

// row is a plan with its estimated time.
type row struct {
	cluster
	job *prepare.Job
	// step is the mean step. Of the seconds of the whole job, fixed are for starting, loading and delivering.
	step           cost.Step
	seconds, fixed float64
}

func (o options) row(ctx context.Context, t task, c cluster, cores int, set ...string) (row, error) {
	j, err := t.plan(ctx, o.data, c, cores, set...)
	if err != nil {
		return row{}, fmt.Errorf("%s on %s: %w", t.title, c, err)
	}
	return estimated(j, c, cost.Worker{Speed: coreSpeed, Threads: cores}), nil
}

// coreSpeed is the operations per second of a core in the tables.
const coreSpeed = 90e9

// estimated returns the row of a plan on machines like w.
func estimated(j *prepare.Job, c cluster, w cost.Worker) row {
	workers, model := slices.Repeat([]cost.Worker{w}, j.Spec.Scale.Planned), j.Cost()
	r := row{cluster: c, job: j, step: model.Step(workers, c.link())}
	e := estimate.Estimate{Workers: len(workers), StepSeconds: r.step.Seconds()}
	if len(workers) > 1 {
		e.LinkGbit = float64(c.rate) / 1e9
	}
	r.fixed = estimate.ExtraSeconds(j, model, e)
	r.seconds = model.Seconds(workers, c.link()) + r.fixed
	return r
}

// sooner returns how many times sooner r finishes than one machine, without the fixed time.
func (r row) sooner(one row) float64 { return (one.seconds - one.fixed) / (r.seconds - r.fixed) }

// quality compares the means of a plan and the one-machine job, over the seeds that both have.
func (r *results) quality(j, one *prepare.Job) (text string, seeds int) {
	var got, want result
	for seed := 1; seed <= maxSeeds; seed++ {
		a, trained := r.find(j, seed)
		if b, compared := r.find(one, seed); trained && compared {
			got.Loss, got.Accuracy, want.Loss, want.Accuracy, seeds = got.Loss+a.Loss, got.Accuracy+a.Accuracy, want.Loss+b.Loss, want.Accuracy+b.Accuracy, seeds+1
		}
	}
	n, reached := float64(seeds), false
	switch {
	case seeds == 0:
		return "not trained", 0
	case want.Accuracy > 0:
		points := 100 * (got.Accuracy - want.Accuracy) / n
		text, reached = fmt.Sprintf("%.2f %% (%+.2f)", 100*got.Accuracy/n, points), points >= -0.5
	default:
		percent := 100 * (got.Loss/want.Loss - 1)
		text, reached = fmt.Sprintf("loss %.3f (%+.1f %%)", got.Loss/n, percent), percent <= 1
	}
	if !reached {
		text += " **missed**"
	}
	return text, seeds
}

// report writes the tables of both sizes.
func (o options) report(ctx context.Context) error {
	kept, err := readResults(o.kept)
	if err != nil {
		return err
	}
	page := bytes.NewBufferString(fmt.Sprintf(heading, table.Revision()))
	for _, s := range sizes() {
		if err := o.table(ctx, page, s, kept); err != nil {
			return err
		}
	}
	if err := o.thirtyTwo(ctx, page, sizes()[1]); err != nil {
		return err
	}
	return os.WriteFile("bench/results/quality.md", page.Bytes(), 0o644)
}

// table writes the rows of a size.
func (o options) table(ctx context.Context, w io.Writer, s size, kept *results) error {
	fmt.Fprintf(w, "\n## Size %s, on machines of %d cores\n\n", s.name, s.cores)
	fmt.Fprint(w, "| job | machines | used | plan | seeds | quality | seconds | sooner | with fixed time |\n|---|---|---:|---|---:|---|---:|---:|---:|\n")
	for _, t := range s.tasks {
		var one row
		name := t.title
		if t.heldOut {
			name += ", held out"
		}
		for i, c := range clusters() {
			r, err := o.row(ctx, t, c, s.cores)
			if err != nil {
				return err
			}
			title := ""
			if i == 0 {
				one, title = r, name
			}
			quality, seeds := kept.quality(r.job, one.job)
			fmt.Fprintf(w, "| %s | %s | %d | %s | %d | %s | %.3g | %.1f | %.1f |\n",
				title, c, r.job.Spec.Scale.Planned, settings(r.job), seeds, quality, r.seconds-r.fixed, r.sooner(one), one.seconds/r.seconds)
		}
	}
	return nil
}

// thirtyTwo writes where the time of 32 machines goes, and how much longer a job must be for them to gain 16 times.
func (o options) thirtyTwo(ctx context.Context, w io.Writer, s size) error {
	fmt.Fprintf(w, "\n## 32 machines of %d cores at 1 Gbit/s\n\nSeconds of the %s jobs, by their parts. The last column is extrapolated by the rules of `scale`:\n"+
		"the training records, over all epochs, from which the plan is 16 times sooner without the fixed time.\n\n", s.cores, s.name)
	fmt.Fprint(w, "| job | compute | all-reduce | update | evaluation | fixed | records now | for 16 times |\n|---|---:|---:|---:|---:|---:|---:|---:|\n")
	for _, t := range slices.DeleteFunc(s.tasks, func(t task) bool { return t.heldOut }) {
		one, err := o.row(ctx, t, clusters()[0], s.cores)
		r, other := o.row(ctx, t, clusters()[2], s.cores)
		if err = errors.Join(err, other); err != nil {
			return err
		}
		enough, err := o.recordsFor(ctx, 16, t, one, s.cores)
		if err != nil {
			return err
		}
		steps := float64(r.job.Cost().Steps)
		fmt.Fprintf(w, "| %s | %.2f | %.2f | %.2f | %.2f | %.2f | %s | %s |\n", t.title, steps*r.step.Compute, steps*r.step.Wait, steps*r.step.Update,
			r.seconds-r.fixed-float64(steps*r.step.Seconds()), r.fixed, records(one.job), enough)
	}
	return nil
}

// recordsFor lengthens a job fourfold until 32 machines are some times sooner.
func (o options) recordsFor(ctx context.Context, sooner float64, t task, short row, cores int) (string, error) {
	_, epochs := short.job.Length()
	for factor := 1; factor <= 4096; factor *= 4 {
		set := fmt.Sprint("epochs=", factor*epochs)
		one, err := o.row(ctx, t, clusters()[0], cores, set)
		r, other := o.row(ctx, t, clusters()[2], cores, set)
		if err = errors.Join(err, other); err != nil || r.sooner(one) >= sooner {
			return records(one.job), err
		}
	}
	return "not reached", nil
}

func records(j *prepare.Job) string {
	if j == nil {
		return ""
	}
	steps, _ := j.Length()
	return fmt.Sprintf("%.2g million", float64(steps*j.Spec.GlobalBatch)/1e6)
}
