//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/internal/base/cost"
	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// prediction holds the estimates of the cost model, in seconds.
type prediction struct{ step, total float64 }

// readRate is the bytes of records per second that submitting a job reads. Estimates of lockstep leave that out.
const readRate = 50e6

// predict estimates a job on some machines, whose cores do some operations per second, and are throttled by a factor.
func predict(j *prepare.Job, workers, cores int, speed, throttled float64) prediction {
	all, model := slices.Repeat([]cost.Worker{{Speed: speed / throttled, Threads: cores}}, workers), j.Cost()
	link := cost.Link{BitsPerSecond: float64(j.Spec.Scale.BitsPerSecond), Latency: j.Spec.Scale.Latency}
	e := estimate.Estimate{Workers: workers, LinkGbit: link.BitsPerSecond / 1e9}
	files := estimate.ExtraSeconds(j, model, e)
	e.StepSeconds = model.Step(all, link).Seconds()
	reading := float64(j.Train.Manifest.Records*j.Train.Manifest.RecordBytes()) / readRate
	return prediction{e.StepSeconds, reading + model.Start(workers, link) + model.Seconds(all, link) + estimate.ExtraSeconds(j, model, e) + float64((throttled-1)*files)}
}

// speed returns the speed of a core with which the cost model gives the step of the one-machine job.
func (s series) speed() float64 {
	speed, one := cost.TypicalSpeed, s.rows[0]
	for range 10 { // a part of a step does not depend on the speed
		speed *= predict(one.job, 1, s.cores, speed, 1).step / one.step(s.cores)
	}
	return speed
}

// addEstimates sets the estimates of all rows. Cores are slower by the median slowdown of the jobs on as many workers.
func addEstimates(all []series) {
	slowdowns := map[int][]float64{}
	for _, s := range all {
		for _, r := range s.rows {
			slowdowns[r.Workers] = append(slowdowns[r.Workers], r.slowdown())
		}
	}
	for _, s := range all {
		speed := s.speed()
		for _, rows := range [][]row{s.rows, s.muon} {
			for i, r := range rows {
				throttled := bench.Median(slowdowns[r.Workers]) / bench.Median(slowdowns[1])
				if r.job.Plan.LocalSteps() > 0 {
					throttled = 1
				}
				rows[i].estimated = predict(r.job, r.Workers, s.cores, speed, throttled)
			}
		}
	}
}

const estimatesHeading = `
## Estimates for more machines and longer jobs

**These are estimates of the cost model, not measurements, and the quality of these plans is extrapolated.** Its errors in the tables above apply to them too. The cores are as fast as above.
The longer job has enough epochs to take about %d hours on one machine. Each number is the speedup of the plan over that machine. Plans may choose Muon.

| job | length | one machine | 8 machines | 16 machines | 32 machines | 8 at 100 Mbit/s |
|---|---|---:|---:|---:|---:|---:|
`

// longHours is the time of the longer jobs on one machine.
const longHours = 4

// extrapolate writes the estimates of a task as it is, and of a longer one.
func (o options) extrapolate(ctx context.Context, w io.Writer, p plans, speed float64) error {
	_, epochs := p.one.Length()
	for _, factor := range []int{1, max(2, int(longHours*3600/p.one.Cost().Seconds([]cost.Worker{{Speed: speed, Threads: p.cores}}, cost.Link{})))} {
		var one float64
		line := fmt.Sprintf("| %s | %d epochs |", p.title, factor*epochs)
		for i, to := range []target{{machines: 1}, {8, true, false}, {16, true, false}, {32, true, false}, {8, true, true}} {
			j, err := p.plan(ctx, o.data, p.size, to, fmt.Sprint("epochs=", factor*epochs))
			if err != nil {
				return fmt.Errorf("%s on %d machines: %w", p.title, to.machines, err)
			}
			total := predict(j, j.Spec.Scale.Planned, p.cores, speed, 1).total
			if i == 0 {
				one, line = total, line+fmt.Sprintf(" %.0f min |", total/60)
			} else {
				line += fmt.Sprintf(" %.1f |", one/total)
			}
		}
		fmt.Fprintln(w, line)
	}
	return nil
}
