package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/bench/netem"
)

// The networks of the plots.
var (
	fast   = netem.Link{Rate: 10e9, Latency: 50 * time.Microsecond}
	office = netem.Link{Rate: 1e9, Latency: 200 * time.Microsecond}
	far    = netem.Link{Rate: 100e6, Latency: 10 * time.Millisecond}
)

// exchanges returns what workers can exchange over links.
func exchanges(l netem.Link) []setting {
	return []setting{
		{"local_steps: 50", bench.PredictOptions{Link: l, LocalSteps: 50}},
		{"gradients: int8", bench.PredictOptions{Link: l, Gradients: "int8"}},
		{"gradients: int16", bench.PredictOptions{Link: l, Gradients: "int16"}},
		{"gradients: int32", bench.PredictOptions{Link: l}},
	}
}

// setting is a line of a plot.
type setting struct {
	name    string
	options bench.PredictOptions
}

// draw predicts and draws all plots, and writes their values to the table.
func (t *tool) draw(ctx context.Context, folder string) error {
	fmt.Fprint(t.out, `
## Predictions

Records per second of all workers over those of one, for the gpt of `+"`lockstep bench predict`"+` with
one thread per worker. Every worker has a machine of its own.
`)
	for _, p := range []struct {
		file, title string
		workers     []int
		settings    []setting
	}{
		{"scaling-lan.svg", "A fast network: 10 Gbit/s, 0.05 ms", upTo(256), []setting{
			{"16 records per worker", bench.PredictOptions{Link: fast}},
			{"global_batch: 128", bench.PredictOptions{Link: fast, GlobalBatch: 128}},
			{"global_batch: 32", bench.PredictOptions{Link: fast, GlobalBatch: 32}},
		}},
		{"scaling-office.svg", "An office network: 1 Gbit/s, 0.2 ms", upTo(32), exchanges(office)},
		{"scaling-wan.svg", "Between cities: 100 Mbit/s, 10 ms", upTo(32), exchanges(far)},
	} {
		c := chart{title: p.title, x: "workers", y: "speed, compared with one worker"}
		fmt.Fprintf(t.out, "\n%s:\n\n| workers |", p.title)
		for _, s := range p.settings {
			s.options.Models, s.options.Workers, s.options.Runs = []string{"gpt"}, p.workers, t.runs
			if most := s.options.GlobalBatch; most > 0 { // a worker needs a record
				s.options.Workers = slices.DeleteFunc(slices.Clone(p.workers), func(n int) bool { return n > most })
			}
			results, err := t.line(ctx, s.options)
			if err != nil {
				return err
			}
			l := line{name: s.name}
			for _, r := range results {
				l.points = append(l.points, point{float64(r.Workers), r.Efficiency * float64(r.Workers)})
			}
			c.lines = append(c.lines, l)
			fmt.Fprintf(t.out, " %s |", s.name)
		}
		t.rows(c)
		last := float64(p.workers[len(p.workers)-1])
		c.lines = append(c.lines, line{name: "ideal", dashed: true, points: []point{{1, 1}, {last, last}}})
		if err := save(filepath.Join(folder, p.file), c); err != nil {
			return err
		}
	}
	return nil
}

// line predicts the speed of some numbers of workers. If each has as many records as one alone, it
// also computes as long.
func (t *tool) line(ctx context.Context, o bench.PredictOptions) ([]bench.PredictResult, error) {
	if o.GlobalBatch == 0 {
		alone := o
		alone.Workers = []int{1}
		one, err := t.predict(ctx, alone)
		if err != nil {
			return nil, err
		}
		o.Computing = time.Duration(one[0].StepSeconds * float64(time.Second))
	}
	return t.predict(ctx, o)
}

// rows writes the values of a chart below the heading of a table.
func (t *tool) rows(c chart) {
	fmt.Fprint(t.out, "\n|---:|")
	for range c.lines {
		fmt.Fprint(t.out, "---:|")
	}
	for i, p := range c.lines[0].points {
		fmt.Fprintf(t.out, "\n| %.0f |", p.x)
		for _, l := range c.lines {
			if i < len(l.points) {
				fmt.Fprintf(t.out, " %.3g |", l.points[i].y)
			} else {
				fmt.Fprint(t.out, " |")
			}
		}
	}
	fmt.Fprintln(t.out)
}

// upTo returns the powers of 2 up to most.
func upTo(most int) (all []int) {
	for n := 1; n <= most; n *= 2 {
		all = append(all, n)
	}
	return all
}

func save(name string, c chart) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := c.write(f); err != nil {
		return err
	}
	return f.Close()
}
