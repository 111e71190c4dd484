//go:build linux

package main

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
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
