//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// missed is appended to the reported quality of a job that was adapted to a cluster, if it is clearly worse than the
// single-machine job.
const missed = " **missed**"

// quality formats the mean test accuracy or loss of the first job, and its difference from the second job, which is the
// single-machine baseline. It averages over the seeds with which both jobs were trained, and also returns the number of
// those seeds.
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

// printQuality prints a table with the model quality of each task's variants.
func (r *results) printQuality(all []plans) {
	fmt.Print("| job | machines | plan | records | quality | seeds |\n|---|---|---|---:|---|---:|\n")
	for _, p := range all {
		if p.heldOut {
			p.title += ", held out"
		}
		for _, j := range p.all() {
			quality, seeds := r.quality(j, p.one)
			fmt.Printf("| %s | %s | %s | %.2f | %s | %d |\n", p.title, cluster(j), settings(j), epochsOf(j)/epochsOf(p.one), quality, seeds)
		}
	}
}

const heading = `| job | cores | version | machines | plan | step, s | waiting | MB sent | training, s | start and delivery, s | **times sooner** | than the plan on one machine |
|---|---:|---|---:|---|---:|---:|---:|---:|---:|---:|---:|
`

// report prints the latest simulation for each combination of task, number of cores and version.
func (o options) report(context.Context) error {
	all, err := readLines[comparison](o.simulations)
	kept, other := readTimings(o.timings)
	fmt.Print(heading)
	for i, c := range all {
		if !slices.ContainsFunc(all[i+1:], func(later comparison) bool { return later.subject == c.subject }) {
			err = errors.Join(err, c.write(os.Stdout, kept))
		}
	}
	return errors.Join(err, other)
}

// write writes the table rows of a comparison. All multi-machine plans use the startup and delivery times that were
// measured on eight machines.
func (c comparison) write(w io.Writer, kept *timings) error {
	var first, firstEnds float64
	for i, r := range c.Rows {
		workers := planned
		if r.Workers == 1 {
			workers = 1
		}
		t, found := kept.best(c.Task, ends, workers)
		if !found {
			return fmt.Errorf("%s has no start and delivery on %d workers; run quality ends", c.Title, workers)
		}
		total := t.Start + r.Seconds + t.Delivery
		if i == 0 {
			first, firstEnds = total, t.Start+t.Delivery
		}
		alone := "–"
		if r.Workers > 1 && r.Alone > 0 {
			alone = fmt.Sprintf("%.2f", (r.Alone+firstEnds)/total)
		}
		fmt.Fprintf(w, "| %s | %d | %s | %d | %s | %.2f | %.0f %% | %.0f | %.0f | %.1f | **%.2f** | %s |\n", c.Title, c.Cores, c.Version, r.Workers, r.Plan,
			r.Step, 100*r.Waiting/r.Step, r.Bytes/1e6, r.Seconds, t.Start+t.Delivery, first/total, alone)
	}
	return nil
}
