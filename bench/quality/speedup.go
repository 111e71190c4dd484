//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// This file computes the time of whole jobs from the stored profiles and timings. It measures nothing.

// outcome holds the simulated times of a plan on its cluster, in seconds.
type outcome struct {
	planRow
	bench.Simulation
	workers int
	// ends is the time before the first evaluation and after the last. data is the time in which the workers wait for
	// shards during the training.
	ends, data float64
}

func (o outcome) seconds() float64 { return o.ends + o.data + o.Seconds() }

// simulate computes the outcome of each row that has a profile.
func (c comparison) simulate(profiles []storedProfile, kept *timings, spread float64) (all []outcome, err error) {
	for _, r := range c.Rows {
		p, found := findProfile(profiles, c.subject, r.Kind)
		if !found && r.Machines == 1 {
			return nil, fmt.Errorf("%s has no profile for one machine; run quality profile", c.Title)
		}
		if !found {
			log.Printf("%s is left out for version %s, because it has no profile for %s; run quality profile", c.Title, r.Version, r.Kind)
			continue
		}
		local, found := kept.localEnds(c.Task, r.Version)
		if !found {
			return nil, fmt.Errorf("%s has no start and delivery; run quality ends", c.Title)
		}

		link := cost.Link{BitsPerSecond: r.BitsPerSecond, Latency: job.DefaultLatency}
		o := outcome{planRow: r, workers: p.Workers, ends: c.startAndDelivery(r, local, p.Workers, link)}
		if o.Simulation, err = p.Simulate(r.Length, link, spread); err != nil {
			return nil, err
		}
		if r.Machines > 1 {
			o.data = o.waitForShards(c.traffic(r, local.ModelBytes), goodput*link.BitsPerSecond/8)
		}
		all = append(all, o)
	}
	return all, nil
}

// startAndDelivery extrapolates the time before and after the training from local, which was measured on two cores
// without a link.
func (c comparison) startAndDelivery(r planRow, local timing, workers int, link cost.Link) float64 {
	// Encoding the data uses all cores of one machine. Everything else counts as serial.
	const timedCores = 2
	encoding := float64(max(local.Submit-local.Upload, 0)*local.DataFactor) * timedCores / float64(c.Cores)
	serial := local.Upload + local.Start + local.Delivery
	if r.Machines == 1 {
		return encoding + serial
	}

	// The data files go out while the encoded records come in, and the link carries both directions at once.
	t, rate := c.traffic(r, local.ModelBytes), goodput*link.BitsPerSecond/8
	encoding = max(encoding, t.inputs/rate, t.encoded/rate)

	// A worker hashes and stores the pretrained model while it arrives, so only the slower of the two counts.
	download := max(t.model/rate-local.Download, 0)

	// Shards that workers keep arrive over each worker's own link. In the first step a worker also verifies its
	// neighbor's records, and the holders are random, so the busiest one sends about twice as much as the average.
	first := t.first
	if c.workersKeepShards(r) {
		const verified, collisions = 2, 2
		first = verified * collisions * r.FirstBytes / float64(workers)
	}
	return encoding + serial + download + cost.Job{FirstBytes: first + t.delivered}.Start(workers, link)
}

// waitForShards returns the time in which the workers wait for records, because the coordinator's link cannot send them
// as fast as the workers compute. rate is that link's bytes per second.
func (o outcome) waitForShards(t traffic, rate float64) float64 {
	firstEpoch := float64(o.Steps) * o.Step / max(o.Epochs, 1)
	firstEvaluation := o.Evaluation / math.Ceil(o.Epochs+1)
	return max(t.rest/rate-firstEpoch, 0) + max(t.heldOut/rate-firstEvaluation, 0)
}

// report simulates the latest comparison of each task, and prints the speed-ups and the causes of the lost time.
func (o options) report(context.Context) error {
	all, err := readLines[comparison](o.simulations)
	profiles, profilesErr := readLines[storedProfile](o.profiles)
	kept, timingsErr := readTimings(o.timings)
	spread, spreadErr := o.measuredSpread()
	if err = errors.Join(err, profilesErr, timingsErr, spreadErr); err != nil {
		return err
	}
	var latest []comparison
	for i, c := range all {
		_, name, _ := strings.Cut(c.Task, " ")
		outdated := slices.ContainsFunc(all[i+1:], func(later comparison) bool { return later.subject == c.subject })
		if selected(o.jobs, name) && !outdated {
			latest = append(latest, c)
		}
	}
	if !(o.faster > 0) {
		return fmt.Errorf("-faster is %g, but it must be a positive factor, such as 1.2", o.faster)
	}
	for i, p := range profiles {
		profiles[i].Profile = p.Profile.WithFasterPasses(o.faster)
	}
	return writeReport(os.Stdout, latest, profiles, kept, spread)
}

func writeReport(w io.Writer, all []comparison, profiles []storedProfile, kept *timings, spread float64) error {
	fmt.Fprintf(w, "The time of a rank's step has a standard deviation of %.1f %%.\n\n", 100*spread)

	var speedups, losses string
	for _, c := range all {
		outcomes, err := c.simulate(profiles, kept, spread)
		if err != nil {
			return err
		}
		for _, o := range outcomes {
			speedups += o.speedupRow(c, outcomes[0])
			if o.Machines > 1 {
				losses += o.lossRow(c, outcomes[0])
			}
		}
	}
	_, err := fmt.Fprint(w, speedupHeading, speedups, "\n", lossHeading, losses)
	return err
}

const speedupHeading = `| job | machines | version | plan | step, s | waiting | MB sent | start and delivery, s | in all, s | **times sooner** |
|---|---|---|---|---:|---:|---:|---:|---:|---:|
`

// speedupRow returns the table row of an outcome. one is the outcome of the job without a plan, on one machine.
func (o outcome) speedupRow(c comparison, one outcome) string {
	return fmt.Sprintf("| %s | %s | %s | %s | %.2f | %.0f %% | %.0f | %.1f | %.0f | **%.2f** |\n", c.Title, o.cluster(c.Cores), o.Version, o.Plan,
		o.Step, 100*o.Waiting/o.Step, o.Bytes/1e6, o.ends, o.seconds(), one.seconds()/o.seconds())
}

func (o outcome) cluster(cores int) string {
	text := fmt.Sprintf("%d × %d cores", o.Machines, cores)
	if o.Machines > 1 {
		text += ", " + bitrate.Rate(o.BitsPerSecond).String()
	}
	if o.workers < o.Machines {
		text += fmt.Sprintf("; uses %d", o.workers)
	}
	return text
}

const lossHeading = `| job | machines | version | ideal | start, delivery | data | more records | slower passes | imbalance | spread | all-reduce | update | all-gather | other |
|---|---|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|
`

// losses divides the time of an outcome into the columns of lossHeading, in seconds. The first is the ideal time: that
// of one machine, divided by the size of the cluster. Each of the others is the time that a cause takes beyond its own
// ideal, so it can be negative.
func (o outcome) losses(one outcome) []float64 {
	n := float64(o.Machines)
	moreRecords := float64(one.Passes / n * (o.Epochs/one.Epochs - 1))
	other := func(o outcome) float64 { return o.WarmUp + o.Verification + o.Evaluation }
	return []float64{one.seconds() / n, o.ends - one.ends/n, o.data, moreRecords, o.Passes - one.Passes/n - moreRecords,
		o.Imbalance, o.Spread, o.AllReduce, o.Update - (one.Update+one.AllGather)/n, o.AllGather, other(o) - other(one)/n}
}

// lossRow returns the table row that gives each cause as a percentage of the outcome's time.
func (o outcome) lossRow(c comparison, one outcome) string {
	row := fmt.Sprintf("| %s | %s | %s |", c.Title, o.cluster(c.Cores), o.Version)
	for _, seconds := range o.losses(one) {
		row += fmt.Sprintf(" %.1f |", 100*seconds/o.seconds())
	}
	return row + "\n"
}
