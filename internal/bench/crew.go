package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/netem"
)

// team holds the crews of one number of workers. Those that are not measured are nil.
type team [2]*crew

// The crews of a team, in the order in which they are measured.
const (
	together = iota // workers of lockstep
	apart           // the same without gradients
)

// crew is a number of workers that train at the same time.
type crew struct {
	ranks
	records int // of each worker in a step, or in a round of local steps
	steps   int // of a run
	runs    []scaleSample
}

// scaleSample is the mean of the ranks in one run. CPU time, ring and waiting are shares
// of the seconds.
type scaleSample struct{ seconds, cpu, ring, waiting, sent float64 }

// startCrew starts a crew of a team. It returns nil if the options do not ask for it.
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

// warmUp trains a little, and sets how many steps fill a run. The first steps do not count,
// since they take several times as long.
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

// run adds a run to those of the crew.
func (c *crew) run() error {
	s, err := c.train()
	c.runs = append(c.runs, s)
	return err
}

// train lets all ranks train for the steps of a run.
func (c *crew) train() (scaleSample, error) {
	answers, err := c.ask(func(int) string { return fmt.Sprintln("steps", c.steps) })
	var mean scaleSample
	for i, a := range answers {
		var s scaleSample
		if _, parse := fmt.Sscan(a, &s.seconds, &s.cpu, &s.ring, &s.waiting, &s.sent); parse != nil {
			return mean, fmt.Errorf("rank %d answered %q: %w", i, a, parse)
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

// values returns a value of each run.
func (c *crew) values(of func(scaleSample) float64) []float64 {
	all := make([]float64, len(c.runs))
	for i, s := range c.runs {
		all[i] = of(s)
	}
	return all
}

// rates returns the records per second and worker in each run.
func (c *crew) rates() []float64 {
	return c.values(func(s scaleSample) float64 { return float64(c.steps*c.records) / s.seconds })
}

// cpuRates does the same per second of CPU time.
func (c *crew) cpuRates() []float64 {
	return c.values(func(s scaleSample) float64 { return float64(c.steps*c.records) / (s.cpu * s.seconds) })
}
