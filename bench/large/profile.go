//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime/pprof"
	"time"

	"golang.org/x/sys/unix"
)

// profile trains one network in this process, with the CPU profiler on after the first step.
func profile(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	steps := flags.Int("steps", 1, "number of profiled steps")
	threads := flags.Int("threads", 1, "number of threads")
	batch := flags.Int("batch", 0, "global batch, if not that of the job")
	precision := flags.String("precision", "float32", "of the job")
	path := flags.String("o", "cpu.prof", "file for the profile")
	var sets []string
	flags.Func("set", "a change to the job, such as lanes=4", appendTo(&sets))
	return func(ctx context.Context, w io.Writer) (err error) {
		chosen, err := choose(flags.Args())
		if err != nil || len(chosen) != 1 {
			return errors.Join(err, errors.New("name one network"))
		}
		batched := chosen[0].withBatch(*batch)
		n, err := newTask(ctx, batched, batched.plan(shortJob))
		if err != nil {
			return err
		}
		t, err := newTrainer(ctx, n, *threads, append(sets, "precision="+*precision)...)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, t.close()) }()
		file, err := os.Create(*path)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, file.Close()) }()
		if err := errors.Join(t.train(1, call), pprof.StartCPUProfile(file)); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
		began := cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID)
		err = t.train(*steps, call)
		each := (cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID) - began) / time.Duration(*steps)
		var usage unix.Rusage
		err = errors.Join(err, unix.Getrusage(unix.RUSAGE_SELF, &usage))
		fmt.Fprintf(w, "%s: %v of CPU time per step, peak %d MB\n", n.title, each.Round(10*time.Microsecond), usage.Maxrss*1024/1e6)
		return err
	}
}
