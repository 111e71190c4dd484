//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

const throughputHeading = `| job | machines | plan | records | step, s | threads | waiting | in all, s | **times sooner** | records/s | DDP | **lockstep / DDP** |
|---|---:|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|
`

// throughput prints the timings of the large jobs, which take too long to train.
func (o options) throughput(ctx context.Context) error {
	kept, err := readTimings(o.timings)
	all, other := o.plansOf(ctx, largeSize())
	if err = errors.Join(err, other); err != nil {
		return err
	}

	fmt.Print(throughputHeading)
	for _, p := range all {
		one, hasOne := kept.best(p.one, lockstep, 1)
		eight, hasEight := kept.best(p.eight, lockstep, planned)
		peer, hasPeer := kept.best(p.eight, ddp, planned)
		if !hasOne || !hasEight || !hasPeer {
			return fmt.Errorf("%s lacks a timing; run quality -size large time", p.title)
		}

		alone := p.seconds(p.one, one)
		writeRow(os.Stdout, append(p.timeCells(p.one, one, alone), "", "")...)
		writeRow(os.Stdout, append(p.timeCells(p.eight, eight, alone), digits(float64(p.eight.Spec.GlobalBatch)/peer.Step), bold(ratio(peer.Step/eight.Step)))...)
	}
	return nil
}

// seconds returns the time of a whole job, if it repeats no step.
func (p plans) seconds(j *prepare.Job, t timing) float64 {
	steps, _ := j.Length()
	return t.seconds(steps, j.Spec.Workers.Verify, p.cores)
}

// timeCells returns the cells of a row without those of the peer. alone is the time of the one-machine job.
func (p plans) timeCells(j *prepare.Job, t timing, alone float64) []string {
	return []string{p.title, fmt.Sprint(t.Workers), settings(j), ratio(epochsOf(j) / epochsOf(p.one)),
		digits(t.step(p.cores)), ratio(t.ThreadLoss), percent(t.Waiting / t.Step),
		digits(p.seconds(j, t)), bold(ratio(alone / p.seconds(j, t))), digits(float64(j.Spec.GlobalBatch) / t.Step)}
}
