//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/pprof"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockstep-ml/lockstep/internal/bench"
)

// profiler trains networks in this process, with the CPU profiler on after the first steps.
type profiler struct {
	dir     string        // dir is the folder for the profiles.
	length  time.Duration // No further step begins after the profiled ones have taken this long.
	threads int           // threads is 0 for all cores.
	sets    []string      // sets holds overrides for the job files.
}

// profileHeading begins the table to which profiler.profile adds a row.
const profileHeading = "\n| network | threads | median step, ms | CPU time of a step, ms | profile |\n|---|---:|---:|---:|---|\n"

// profile implements the subcommand profile.
func profile(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	var p profiler
	addRandomWeightsFlag(flags)
	flags.StringVar(&p.dir, "dir", ".", "folder for the profiles")
	flags.DurationVar(&p.length, "length", 2*time.Second, "about the time of the profiled steps")
	flags.IntVar(&p.threads, "threads", 1, "number of threads; 0 means all cores")
	flags.Func("set", "a change to the jobs, such as precision=mixed", appendTo(&p.sets))
	batch := flags.Int("batch", 0, "global batch, if not that of the job")
	return func(ctx context.Context, w io.Writer) error {
		chosen, err := choose(flags.Args(), mainGroup)
		fmt.Fprint(w, profileHeading)
		for _, n := range chosen {
			err = errors.Join(err, p.profile(ctx, w, n.withBatch(*batch)))
		}
		return err
	}
}

// profile writes the profile of one network into a file, and its step time into a table row.
func (p profiler) profile(ctx context.Context, w io.Writer, n network) (err error) {
	const warmUp = 2
	job, err := newTask(ctx, n, n.oneEpoch(4)) // The trainer repeats that epoch for as long as the profile lasts.
	if err != nil {
		return err
	}
	defer debug.FreeOSMemory()
	t, err := newTrainer(ctx, job, p.threads, append([]string{"steps=10000"}, p.sets...)...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.close()) }()

	name := fmt.Sprintf("%s-%d.prof", n.name, t.engine.Threads())
	if err := errors.Join(t.train(warmUp, call), os.MkdirAll(p.dir, 0o755)); err != nil {
		return err
	}
	file, err := os.Create(filepath.Join(p.dir, name))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if err := pprof.StartCPUProfile(file); err != nil {
		return err
	}
	defer pprof.StopCPUProfile()

	var steps []float64
	cpu := cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID)
	for end := time.Now().Add(p.length); len(steps) == 0 || time.Now().Before(end); {
		// A real worker reads its batches in the background, so a step begins when its batch has been read.
		var began time.Time
		err := t.train(1, func(read func()) {
			read()
			began = time.Now()
		})
		if err != nil {
			return err
		}
		steps = append(steps, time.Since(began).Seconds())
	}
	cpu = (cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID) - cpu) / time.Duration(len(steps))
	_, err = fmt.Fprintf(w, "| %s | %d | %s | %s | %s |\n", n.title, t.engine.Threads(), digits(1e3*bench.Median(steps)), digits(1e3*cpu.Seconds()), name)
	return err
}
