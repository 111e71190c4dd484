//go:build linux

package main

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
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
		for _, rows := range [][]row{s.rows, s.slow} {
			for i, r := range rows {
				throttled := bench.Median(slowdowns[r.Workers]) / bench.Median(slowdowns[1])
				if onSlowLinks(r.job) {
					throttled = 1
				}
				rows[i].estimated = predict(r.job, r.Workers, s.cores, speed, throttled)
			}
		}
	}
}
