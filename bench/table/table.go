// Package table has what the comparisons with other libraries share: the flags, the file
// for the table, and its heading, which names the commit, the machine, its load and the versions. A
// comparison adds its own flags and writes the rows as they are measured.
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

// Main runs a comparison and ends the program if it fails. prepare adds flags and returns
// what writes the table below the title.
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
	machine := flags.String("machine", "", "the processor and what else the heading should say, such as versions")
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
	fmt.Fprintf(w, "# %s\n\nRun at commit %s.\n\n%s, %d cores%s, %s, %s.\n", title, Revision(), *machine, runtime.NumCPU(), load(), runtime.Version(), time.Now().UTC().Format(time.DateOnly))
	return write(ctx, w)
}

// load says how busy the machine is: other programs disturb all sides, and a reader should
// know of them.
func load() string {
	averages, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return ""
	}
	return fmt.Sprintf(", load average %s before the measurement", strings.Fields(string(averages))[0])
}

// Command returns a function that makes the command of each rank.
func Command(name string, args ...string) func(context.Context, int) *exec.Cmd {
	return func(ctx context.Context, _ int) *exec.Cmd {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Stderr = os.Stderr
		return cmd
	}
}
