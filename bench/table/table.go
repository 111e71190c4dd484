// Package table is the common main function of the benchmarks that write a table of results. It handles the shared
// flags, opens the output file, and writes a heading with the machine, its load and the versions. Each
// benchmark adds its own flags, and writes its rows as they are measured.
package table

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

// Main runs a benchmark, and exits the program if it fails. prepare registers the benchmark's flags, and returns the
// function that writes the table below the heading.
func Main(title string, prepare func(*flag.FlagSet) func(context.Context, io.Writer) error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, title, prepare)
	stop()
	if err != nil && !errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, title string, prepare func(*flag.FlagSet) func(context.Context, io.Writer) error) (err error) {
	flags := flag.NewFlagSet(filepath.Base(os.Args[0]), flag.ContinueOnError)
	out := flags.String("out", "", "file for the table; by default it is only printed")
	machine := flags.String("machine", CPUInfo("model name"), "the processor and what else the heading should say, such as versions")
	write := prepare(flags)
	if err := flags.Parse(os.Args[1:]); err != nil {
		return err
	}
	var w io.Writer = os.Stdout
	if *out != "" {
		if err := os.MkdirAll(filepath.Dir(*out), 0o755); err != nil {
			return err
		}
		f, err := os.Create(*out)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, f.Close()) }()
		w = io.MultiWriter(f, w)
	}
	fmt.Fprintf(w, "# %s\n\n%s, %d CPUs%s, %s, %s.\n", title, *machine, runtime.NumCPU(), load(), runtime.Version(), time.Now().UTC().Format(time.DateOnly))
	return write(ctx, w)
}

// load returns the machine's load average as text for the heading, or "" if it is not available. Other programs disturb
// the measurements, so readers should know about them.
func load() string {
	averages, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return ""
	}
	return fmt.Sprintf(", load average %s before the measurement", strings.Fields(string(averages))[0])
}

// CPUInfo returns a field of the first processor in /proc/cpuinfo, or "".
func CPUInfo(field string) string {
	text, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(text)) {
		if name, value, _ := strings.Cut(line, ":"); strings.TrimSpace(name) == field {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// Command returns a function that creates the same command for every rank of a benchmark.
func Command(name string, args ...string) func(context.Context, int) *exec.Cmd {
	return func(ctx context.Context, _ int) *exec.Cmd {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Stderr = os.Stderr
		return cmd
	}
}
