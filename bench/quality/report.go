//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

const heading = `# More machines: time to quality and throughput

Run at commit %s, with the trainings in [quality.jsonl](quality.jsonl) and the timings in [scaling.jsonl](scaling.jsonl).

The machines have 8 cores and links of 1 Gbit/s. **They are emulated on one host, by time dilation**: real workers with TLS run a few steps, each on a
fraction of a core and on a link that is slower by the same factor. The quality is that of the whole job. See [the method and its limits](../quality/README.md).
Every gain is over the best one-machine job with the same optimizer and precision. The long jobs are sized for an hour on one core, and the others take about ten minutes.
The plans are those of version 0.8.

`

// row is a plan on some workers, measured and estimated.
type row struct {
	timing
	plan      string
	batch     int
	total     float64 // seconds from submitting to success
	job       *prepare.Job
	estimated prediction
	peer      timing // zero if there is none
	quality   string
	seeds     int
}

// series has the rows of a task: its baseline, and then the plan by its workers.
type series struct {
	title string
	cores int
	rows  []row
	slow  []row // the plan for slow links, if there is one
	own   []row // the one-machine job with its own optimizer, if the baseline has another
}

// rate returns the records per second of a row, with the serial code.
func (s series) rate(r row) float64 { return float64(r.batch) / r.step(s.cores) }

// speedup returns the rate of a row over the highest rate of one worker.
func (s series) speedup(r row) float64 {
	var one float64
	for _, other := range s.rows {
		if other.Workers == 1 {
			one = max(one, s.rate(other))
		}
	}
	return s.rate(r) / one
}

// sooner returns the least time in which one machine reaches the quality, over that of a row.
func (s series) sooner(r row) float64 {
	one := s.rows[0].total
	for _, other := range s.rows {
		if other.Workers == 1 && !strings.HasSuffix(other.quality, missed) {
			one = min(one, other.total)
		}
	}
	return one / r.total
}

// missed ends the quality of a plan that is worse than the one-machine job.
const missed = " **missed**"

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
		return "**not trained**", 0
	case want.Accuracy > 0:
		points := 100 * (got.Accuracy - want.Accuracy) / n
		text, reached = fmt.Sprintf("%.2f %% (%+.2f)", 100*got.Accuracy/n, points), points >= -0.5
	default:
		percent := 100 * (got.Loss/want.Loss - 1)
		text, reached = fmt.Sprintf("loss %.3f (%+.1f %%)", got.Loss/n, percent), percent <= 1
	}
	if !reached {
		text += missed
	}
	return text, seeds
}

// series returns the rows that have a timing. The baseline must have one.
func (p plans) series(kept *timings, trained *results) (s series, err error) {
	s = series{title: p.title, cores: p.cores}
	add := func(rows *[]row, j *prepare.Job, workers int) {
		t, found := kept.best(j, lockstep, workers)
		if !found {
			err = errors.Join(err, fmt.Errorf("%s, %s: no timing on %d workers; run quality time", p.title, settings(j), workers))
			return
		}
		if onSlowLinks(j) { // its computing was timed without a real worker
			t.Step = t.Waiting + float64(t.Alone*max(s.rows[0].slowdown(), 1))
		}
		steps, _ := j.Length()
		whole, _ := trained.find(j, 1)
		r := row{timing: t, plan: settings(j), batch: j.Spec.GlobalBatch, total: t.seconds(steps+whole.Repeated, j.Spec.Workers.Verify, p.cores), job: j}
		r.peer, _ = kept.best(j, ddp, workers)
		reference := p.baseline()
		if j == p.one {
			reference = j
		}
		if r.quality, r.seeds = trained.quality(j, reference); r.seeds == 0 {
			err = errors.Join(err, fmt.Errorf("%s, %s: its quality is not known; run quality train", p.title, r.plan))
		}
		*rows, err = append(*rows, r), errors.Join(err, kept.checkHash(t))
	}
	if add(&s.rows, p.baseline(), 1); len(s.rows) == 0 {
		return s, err
	}
	for _, workers := range slices.Sorted(slices.Values(p.workers)) {
		add(&s.rows, p.eight, workers)
	}
	if p.muon != nil {
		add(&s.own, p.one, 1)
	}
	if p.slow != nil {
		add(&s.slow, p.slow, p.slow.Spec.Scale.Planned)
	}
	return s, err
}

// report writes the page with the results that there are. It then fails if some are missing.
func (o options) report(ctx context.Context) error {
	trained, err := readResults(o.kept)
	kept, other := readTimings(o.timings)
	if err = errors.Join(err, other); err != nil {
		return err
	}
	var all []series
	var page bytes.Buffer
	fmt.Fprintf(&page, heading, table.Revision())
	for _, s := range slices.Backward(sizes()[1:]) {
		tasks, failed := o.plansOf(ctx, s)
		if failed != nil {
			return failed
		}
		var timed []series
		for _, p := range tasks {
			one, missing := p.series(kept, trained)
			if err = errors.Join(err, missing); len(one.rows) > 0 {
				timed = append(timed, one)
			}
		}
		if addEstimates(timed); len(timed) > 0 {
			fmt.Fprintf(&page, "- The %s jobs were timed at commit %s on %s.\n", s.name,
				distinct(timed, func(t timing) string { return t.Commit }), distinct(timed, func(t timing) string { return t.CPU }))
		} else {
			fmt.Fprintf(&page, "- The %s jobs have no timing yet.\n", s.name)
		}
		all = append(all, timed...)
	}
	writeTables(&page, all)
	writeSlowLinks(&page, all)
	writeMuon(&page, all)
	err = errors.Join(err, o.writeSeeds(ctx, &page, sizes()[0], trained))
	return errors.Join(err, os.WriteFile(o.page, page.Bytes(), 0o644))
}

// distinct lists the values that a field has in the timings of both programs.
func distinct(all []series, field func(timing) string) string {
	var values []string
	for _, s := range all {
		for _, r := range slices.Concat(s.rows, s.slow, s.own) {
			values = append(values, field(r.timing), field(r.peer))
		}
	}
	slices.Sort(values)
	return strings.Join(slices.DeleteFunc(slices.Compact(values), func(v string) bool { return v == "" }), ", ")
}

// writeSeeds writes the quality of the plans of a size. It reports those that lack a seed.
func (o options) writeSeeds(ctx context.Context, w io.Writer, s size, trained *results) error {
	fmt.Fprintf(w, "\n## Quality of the %s jobs\n\nThey are planned for machines of %d cores, and not timed. Records are relative to the one-machine job.\n\n", s.name, s.cores)
	fmt.Fprint(w, "| job | machines | plan | records | quality | seeds |\n|---|---|---|---:|---|---:|\n")
	tasks, err := o.plansOf(ctx, s)
	for _, p := range tasks {
		if p.heldOut {
			p.title += ", held out"
		}
		for _, j := range p.all() {
			quality, seeds := trained.quality(j, p.one)
			if seeds < maxSeeds {
				err = errors.Join(err, fmt.Errorf("%s, %s: %d of %d seeds are trained; run quality -size %s train", p.title, settings(j), seeds, maxSeeds, s.name))
			}
			fmt.Fprintf(w, "| %s | %s | %s | %.2f | %s | %d |\n", p.title, cluster(j), settings(j), epochsOf(j)/epochsOf(p.one), quality, seeds)
		}
	}
	return err
}
