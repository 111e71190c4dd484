//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

// sharing is a number of threads on two cores, alone or beside a busy process.
type sharing struct {
	threads int
	busy    bool
}

func (s sharing) String() string {
	if s.busy {
		return fmt.Sprint(s.threads, ", beside a busy process")
	}
	return fmt.Sprint(s.threads)
}

// compareThreads times jobs with more threads than free cores.
func compareThreads(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	list := flags.String("lockstep", "dist/lockstep", "the programs, separated by commas")
	runs := flags.Int("runs", 3, "number of alternating runs; the table shows medians")
	length := flags.Duration("length", 10*time.Second, "about the time of each job")
	return func(ctx context.Context, w io.Writer) error {
		chosen, err := choose(flags.Args(), "minilm", "regnet")
		if err != nil {
			return err
		}
		if *runs < 1 || runtime.NumCPU() != 2 {
			return errors.New("this needs -runs of at least 1, and two cores: start it with taskset -c 0,1")
		}
		fmt.Fprintf(w, "\nWhole jobs of one worker, and their records per second after a warm-up; medians of %d alternating runs. ", *runs)
		fmt.Fprint(w, "The ratios compare 16 threads with 2, and 2 with 1 beside a busy process; below 1 is better.\n\n",
			"| network | build | threads | s | CPU s | records/s | **time of the job** | **time of a step** | other load |\n|---|---|---|---:|---:|---:|---:|---:|---:|\n")
		builds := strings.Split(*list, ",")
		for _, n := range chosen {
			t, err := newTask(ctx, n, n.plan(*length))
			if err == nil {
				err = (&setup{lockstep: builds[0]}).validate(ctx, &t)
			}
			if err == nil {
				err = t.compareSharing(ctx, w, builds, *runs)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// compareSharing writes the rows of a network.
func (t task) compareSharing(ctx context.Context, w io.Writer, builds []string, runs int) error {
	pairs := []sharing{{2, false}, {16, false}, {1, true}, {2, true}} // every second is compared with the one before
	r := result{Runs: map[string][]run{}}
	for _, build := range slices.Repeat(builds, runs) {
		for _, s := range pairs {
			measured, err := s.run(ctx, build, t)
			if err != nil {
				return err
			}
			r.Runs[build+s.String()] = append(r.Runs[build+s.String()], measured)
		}
	}
	for _, build := range builds {
		for i, s := range pairs {
			side, ratios := build+s.String(), " | "
			if i%2 == 1 {
				base := build + pairs[i-1].String()
				ratios = withRange(r.ratios(side, base, seconds)) + " | " + withRange(r.ratios(base, side, stepRate))
			}
			fmt.Fprintf(w, "| %s | %s | %s | %.1f | %.1f | %s | %s | %.2f |\n", t.title, build, s, r.median(side, seconds),
				r.median(side, cpuSeconds), digits(r.median(side, stepRate)), ratios, slices.Max(r.values(side, otherLoad)))
		}
	}
	return nil
}

// run runs a job. The busy process counts as other load.
func (s sharing) run(ctx context.Context, build string, t task) (run, error) {
	if s.busy {
		busy := exec.Command("sh", "-c", "while :; do :; done")
		busy.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := busy.Start(); err != nil {
			return run{}, err
		}
		defer func() { _, _ = busy.Process.Kill(), busy.Wait() }()
	}
	return (&setup{lockstep: build, threads: s.threads}).runLockstep(ctx, t, setFloat32)
}
