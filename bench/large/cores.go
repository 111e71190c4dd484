//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// handover is the assumed time to start the threads of an operation and to wait for the last.
const handover = 5 * time.Microsecond

// estimateCores estimates the speed of a step on more cores than this machine has.
func estimateCores(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	list := flags.String("threads", "8,32,64", "numbers of threads")
	return func(ctx context.Context, w io.Writer) error {
		chosen, err := choose(flags.Args(), "resnet50", "gpt128")
		if err != nil {
			return err
		}
		fmt.Fprintf(w, `
**These are estimates, not measurements.** One core computes a step that is divided for more threads, and times every part.
The parts of each operation are then given, in their order, to the first free thread, with %v for starting and joining.
Work outside the thread pool stays serial; reading batches is left out, because workers read ahead. The cores are assumed not
to slow each other, so a real machine, whose cores share memory bandwidth, will be slower.

| network | threads | speedup over one thread | serial share of the estimated step | total work, over that of one thread |
|---|---:|---:|---:|---:|
`, handover)
		for _, n := range chosen {
			one, err := schedule(ctx, n, 1)
			if err != nil {
				return err
			}
			for text := range strings.SplitSeq(*list, ",") {
				threads, err := strconv.Atoi(text)
				if err != nil || threads < 1 {
					return fmt.Errorf("-threads: %q is not a number of threads", text)
				}
				many, err := schedule(ctx, n, threads)
				if err != nil {
					return err
				}
				step := (many.serial + many.parallel).Seconds()
				fmt.Fprintf(w, "| %s | %d | %.1f | %.0f %% | %.2f |\n", n.title, threads,
					one.work.Seconds()/step, 100*many.serial.Seconds()/step, many.work.Seconds()/one.work.Seconds())
			}
		}
		return nil
	}
}

// estimate divides the time of a step.
type estimate struct {
	work     time.Duration // all of it, on one core
	serial   time.Duration // outside operations with several parts
	parallel time.Duration // those operations, on all threads
}

// schedule times the parts of a step, after one to warm up.
func schedule(ctx context.Context, n network, threads int) (e estimate, err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	t, err := newTrainer(ctx, n, threads)
	if err != nil {
		return e, err
	}
	defer func() { err = errors.Join(err, t.close()) }()
	timed := func(f func()) time.Duration {
		began := cpuTime(unix.CLOCK_THREAD_CPUTIME_ID)
		f()
		return cpuTime(unix.CLOCK_THREAD_CPUTIME_ID) - began
	}
	var divided time.Duration
	busy := make([]time.Duration, threads)
	t.engine.Serialize(func(parts int, part func(int)) {
		clear(busy)
		divided += timed(func() {
			for i := range parts {
				busy[slices.Index(busy, slices.Min(busy))] += timed(func() { part(i) })
			}
		})
		e.parallel += slices.Max(busy) + handover
		for _, b := range busy {
			e.work += b
		}
	})
	var began time.Duration
	for range 2 {
		err = errors.Join(err, t.train(1, func(read func()) { // only the last attempt of a step counts
			read()
			e, divided, began = estimate{}, 0, cpuTime(unix.CLOCK_THREAD_CPUTIME_ID)
		}))
	}
	e.serial = cpuTime(unix.CLOCK_THREAD_CPUTIME_ID) - began - divided
	e.work += e.serial
	return e, err
}
