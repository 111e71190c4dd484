//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// compareDivided measures the speed-up of mixed precision over float32 on a worker that computes only part of the
// batch. Every worker quantizes all trained weights, however small its part is, so the speed-up shrinks as workers are
// added.
func compareDivided(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	workers := flags.String("workers", "1,4", "numbers of workers, with commas")
	batch := flags.Int("batch", 0, "global batch, if not that of the job")
	pairs := flags.Int("pairs", 5, "of steps")
	editions := flags.Bool("editions", false, "compare with mixed precision in edition 9, instead of float32")
	lanes := flags.Int("lanes", 0, "compare the time of a step with this many lanes and with one, instead")
	return func(ctx context.Context, w io.Writer) error {
		chosen, err := choose(flags.Args(), "minilm", "distilbert", "smollm2")
		if err != nil {
			return err
		}

		if *lanes > 0 {
			return compareLanes(ctx, w, chosen, *batch, *lanes, max(*pairs, 1))
		}

		ratio, sets := "mixed over float32", [2]string{"precision=float32", "precision=mixed"}
		if *editions {
			ratio, sets = "edition 10 over 9", [2]string{"edition=9", "edition=10"}
		}
		fmt.Fprintf(w, "\n| network | batch | workers | speed of a worker's step, %s | fraction of the whole step |\n| --- | ---: | ---: | ---: | ---: |\n", ratio)
		for _, n := range chosen {
			t, err := newTask(ctx, n.withBatch(*batch), n.withBatch(*batch).plan(shortJob))
			if err == nil {
				err = t.writeDivided(ctx, w, sets, strings.Split(*workers, ","), max(*pairs, 1))
			}
			if err != nil {
				return err
			}
			debug.FreeOSMemory()
		}
		return nil
	}
}

// writeDivided compares the speed of a worker's step under the two job overrides in sets, such as float32 and mixed
// precision. It writes a table row for each number of workers.
func (t task) writeDivided(ctx context.Context, w io.Writer, sets [2]string, workers []string, pairs int) (err error) {
	var both [2]*trainer
	for i, set := range sets {
		if both[i], err = newTrainer(ctx, t, 1, "precision=mixed", set, "steps=1000"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, both[i].close()) }()
	}
	lanes := both[0].loop.Lanes
	for _, text := range workers {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > len(lanes) {
			return fmt.Errorf("-workers has %q; expected a number from 1 to the %d lanes of %s", text, len(lanes), t.name)
		}
		part := lanes[:len(lanes)/n]
		gains, err := stepRatios([2]turn{{both[0], part}, {both[1], part}}, pairs)
		if err != nil {
			return err
		}

		share := ""
		if n > 1 {
			if share, err = stepRatios([2]turn{{both[1], part}, {both[1], lanes}}, pairs); err != nil {
				return err
			}
		}
		fmt.Fprintf(w, "| %s | %d | %d | %s | %s |\n", t.title, t.batch, n, gains, share)
	}
	return nil
}

// compareLanes measures how much slower a mixed-precision step gets on one worker if the batch is divided into several
// lanes (slices) instead of one.
func compareLanes(ctx context.Context, w io.Writer, chosen []network, batch, lanes, pairs int) error {
	fmt.Fprint(w, "\n| network | batch | lanes | time of a step, over that with one lane |\n| --- | ---: | ---: | ---: |\n")
	for _, n := range chosen {
		t, err := newTask(ctx, n.withBatch(batch), n.withBatch(batch).plan(shortJob))
		if err != nil {
			return err
		}
		if err := t.writeLanes(ctx, w, lanes, pairs); err != nil {
			return err
		}
	}
	return nil
}

func (t task) writeLanes(ctx context.Context, w io.Writer, lanes, pairs int) (err error) {
	var both [2]turn
	for i, n := range [2]int{lanes, 1} {
		if both[i].trainer, err = newTrainer(ctx, t, 1, "precision=mixed", fmt.Sprint("lanes=", n), "steps=1000"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, both[i].close()) }()
		both[i].lanes = both[i].loop.Lanes
	}

	cost, err := stepRatios(both, pairs)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "| %s | %d | %d | %s |\n", t.title, t.batch, lanes, cost)
	return err
}

// turn is one side of a timing comparison: a trainer, and the lanes (slices of the batch) that it computes.
type turn struct {
	*trainer
	lanes []int
}

// stepRatios times alternating steps of two trainers. It formats the median and the range of the first trainer's CPU
// time divided by the second's.
func stepRatios(both [2]turn, pairs int) (string, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	var ratios []float64
	for range 1 + pairs { // The first pair is a warm-up, which maps memory.
		var seconds [2]float64
		for i, t := range both {
			t.loop.Lanes = t.lanes
			start := cpuTime(unix.CLOCK_THREAD_CPUTIME_ID)
			if err := t.train(1, call); err != nil {
				return "", err
			}
			seconds[i] = (cpuTime(unix.CLOCK_THREAD_CPUTIME_ID) - start).Seconds()
		}
		ratios = append(ratios, seconds[0]/seconds[1])
	}

	ratios = slices.Sorted(slices.Values(ratios[1:]))
	return fmt.Sprintf("%.2f (%.2f to %.2f)", ratios[pairs/2], ratios[0], ratios[pairs-1]), nil
}
