package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/netem"
)

// team holds the two groups of worker processes that the Scale benchmark measures for one cluster size. One group
// all-reduces its gradients, and the other does not. A group that is not measured is nil.
type team [2]*crew

// These constants index the groups of a team, in the order in which they are measured.
const (
	together = iota // These workers train normally and all-reduce their gradients.
	apart           // These workers wait for each other after each step, but exchange no gradients.
)

// crew is a group of worker processes that train at the same time.
type crew struct {
	ranks
	records int // records is the number of records per worker in one step, or in one round of local steps.
	steps   int // steps is the number of steps in one measured run.
	runs    []scaleSample
}

// scaleSample holds the measurements of one run, averaged over the ranks. The CPU time (cpu), the all-reduce time
// (ring) and the idle time (waiting) are fractions of the wall time. The field sent counts bytes.
type scaleSample struct{ seconds, cpu, ring, waiting, sent float64 }

// startCrew starts a group of worker processes. The argument kind is one of the two constants above, and selects
// whether they exchange gradients. It returns nil if the options do not require that group.
func (o ScaleOptions) startCrew(ctx context.Context, n network, workers, kind int) (_ *crew, err error) {
	gradients, link := o.Gradients, o.Link
	if kind == apart {
		if !o.Limit || workers == 1 {
			return nil, nil
		}
		gradients, link = noGradients, netem.Link{}
	}
	c := &crew{records: n.batch, steps: 3}
	if o.LocalSteps > 0 {
		c.records, c.steps = n.batch*o.LocalSteps, 1
	}
	c.ranks, err = startRanks(ctx, workers, o.Rank, func(rank int) string {
		return fmt.Sprintln(rank, workers, n.name, o.Arithmetic, o.Threads, int64(link.Rate), int64(link.Latency), gradients, o.LocalSteps)
	})
	return c, err
}

// warmUp runs a few steps, and calculates how many steps fill runTime. It ignores the very first steps, which take
// several times as long as later ones.
func (c *crew) warmUp(runTime time.Duration) error {
	if _, err := c.train(); err != nil {
		return err
	}
	s, err := c.train()
	if err == nil {
		c.steps = max(1, int(runTime.Seconds()/s.seconds*float64(c.steps)))
	}
	return err
}

// run measures one more run and appends it to c.runs.
func (c *crew) run() error {
	s, err := c.train()
	c.runs = append(c.runs, s)
	return err
}

// train makes all ranks run c.steps steps, and returns the mean of their measurements.
func (c *crew) train() (scaleSample, error) {
	answers, err := c.ask(func(int) string { return fmt.Sprintln("steps", c.steps) })
	var mean scaleSample
	for i, a := range answers {
		var s scaleSample
		if _, parse := fmt.Sscan(a, &s.seconds, &s.cpu, &s.ring, &s.waiting, &s.sent); parse != nil {
			return mean, fmt.Errorf("the benchmark process of rank %d printed %q instead of a measurement: %w", i, a, parse)
		}
		share := 1 / float64(len(answers))
		mean.seconds += float64(s.seconds * share)
		mean.cpu += float64(s.cpu / s.seconds * share)
		mean.ring += float64(s.ring / s.seconds * share)
		mean.waiting += float64(s.waiting / s.seconds * share)
		mean.sent += float64(s.sent * share)
	}
	return mean, err
}

// values returns one metric for each measured run. The callback extracts the metric from the run's sample.
func (c *crew) values(of func(scaleSample) float64) []float64 {
	all := make([]float64, len(c.runs))
	for i, s := range c.runs {
		all[i] = of(s)
	}
	return all
}

// rates returns the throughput of each run, in records per second per worker.
func (c *crew) rates() []float64 {
	return c.values(func(s scaleSample) float64 { return float64(c.steps*c.records) / s.seconds })
}

// cpuRates returns the throughput of each run, in records per second of CPU time.
func (c *crew) cpuRates() []float64 {
	return c.values(func(s scaleSample) float64 { return float64(c.steps*c.records) / (s.cpu * s.seconds) })
}
