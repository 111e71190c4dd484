//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/bench"
)

const throughputHeading = `Run at commit %s on %s.

| job | pairs | one machine, ms | eight, ms | **times the records** | without serial code | a worker's part alone | waiting |
|---|---:|---:|---:|---:|---:|---:|---:|
`

// throughput prints how many times the records of one machine eight process. It needs no training, so it times the
// edition that a new job gets.
func (o options) throughput(ctx context.Context) error {
	s, err := o.chosenSize()
	if err != nil {
		return err
	}
	s.edition = 0

	all, err := o.plansOf(ctx, s)
	if err != nil {
		return err
	}

	fmt.Printf(throughputHeading, table.Revision(), cpuName())
	m := &matrix{options: o, samples: map[string]*sample{}}
	for _, p := range all {
		measured := make(pairs, max(o.pairs, 1))
		for i := range measured {
			if measured[i], err = m.timePair(ctx, p); err != nil {
				return fmt.Errorf("%s: %w", p.title, err)
			}
		}
		fmt.Println(measured.row(p))
	}
	return nil
}

// pair holds the timings of a plan on one machine and on eight.
type pair struct{ one, eight timing }

func (m *matrix) timePair(ctx context.Context, p plans) (pair, error) {
	var both [2]timing
	for i, workers := range []int{1, planned} {
		c := cell{Job: jobKey(p.eight), Program: lockstep, Workers: workers}
		limited, cancel := context.WithTimeout(ctx, m.timeout)
		t, err := m.run(limited, p, p.eight, timing{cell: c, Steps: sampleSteps(p.eight, m.seconds)})
		cancel()
		if err != nil {
			return pair{}, err
		}

		log.Printf("%s on %d: a step takes %.3g s", p.title, workers, t.step(p.cores))
		both[i] = t
	}

	if both[0].SHA256 != both[1].SHA256 {
		return pair{}, errors.New("one machine and eight have trained different models")
	}
	return pair{both[0], both[1]}, nil
}

type pairs []pair

func (all pairs) values(value func(pair) float64) (values []float64) {
	for _, p := range all {
		values = append(values, value(p))
	}
	return values
}

// row returns the medians as a row of the table.
func (all pairs) row(of plans) string {
	median := func(value func(pair) float64) float64 { return bench.Median(all.values(value)) }
	gains := all.values(func(p pair) float64 { return p.one.step(of.cores) / p.eight.step(of.cores) })

	return fmt.Sprintf("| %s | %d | %.0f | %.0f | **%.1f** (%.1f to %.1f) | %.1f | %.1f | %.0f %% |", of.title, len(all),
		median(func(p pair) float64 { return 1000 * p.one.step(of.cores) }),
		median(func(p pair) float64 { return 1000 * p.eight.step(of.cores) }),
		bench.Median(gains), slices.Min(gains), slices.Max(gains),
		median(func(p pair) float64 { return p.one.Step / p.eight.Step }),
		median(func(p pair) float64 { return p.one.Alone / p.eight.Alone }),
		median(func(p pair) float64 { return 100 * p.eight.Waiting / p.eight.Step }))
}
