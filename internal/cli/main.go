// Package cli implements the lockstep command. Its subcommands start clusters, submit and watch jobs, and use trained
// models. `lockstep help` explains terms and commands, and README.md shows them in use. A custom program that adds its
// own layers or recipes gets the same commands through [Program].
//
// Each group of commands has a subpackage. These packages handle only flags, signals and output. The operations
// themselves are in internal/workflow, so a command and the function of pkg/lockstep with the same
// name run the same code.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/workflow/verify"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// These are the program's exit codes, which scripts can rely on.
const (
	exitFailed      = 1   // The command failed.
	exitUsage       = 2   // The command line, a job file or a config file is invalid. Nothing was started.
	exitUndecided   = 3   // The verify command found a mismatch, but a difference between lockstep releases could explain it.
	exitInterrupted = 130 // The command was stopped by Ctrl-C, SIGTERM or SIGHUP.
)

// Program is a command-line program that offers the lockstep commands, possibly with custom layers and recipes.
type Program struct {
	// Kinds holds the custom layers and recipes that job files may use in addition to the built-in ones.
	Kinds nn.Kinds
}

// Main runs the command in os.Args and returns the exit code of the process. Ctrl-C, SIGTERM
// and the closing of the terminal stop the command.
func (p Program) Main() int {
	cobra.EnableCommandSorting = false // List commands in the order in which they are added, which is chosen for newcomers.
	machine.LimitThreads()
	ctx, stop := untilSignal(daemon.Begin(p.Kinds))
	root := p.root()
	if runsDaemon(root, os.Args[1:]) {
		flush := daemon.QueueOutput(root)
		defer flush()
	}

	// With --pipe, the command was started by another program such as the Python package. All output then goes to that
	// parent process as events.
	args := os.Args[1:]
	var parent *pipe.Pipe
	if len(args) > 0 && args[0] == pipe.Flag {
		args, parent = args[1:], pipe.Open(os.Stdout)
		root.SetOut(parent.Stdout())
		root.SetErr(parent.Stderr())
	}

	err := execute(ctx, root, args)
	interrupted := ctx.Err() != nil
	stop()
	if err == nil {
		return 0
	}

	if parent != nil && interrupted {
		parent.Fail(pipe.WithKind(errors.New(interruptionText(err)), pipe.Interrupted))
	} else if parent != nil {
		parent.Fail(err)
	}
	return report(root.ErrOrStderr(), err, interrupted)
}

// runsDaemon reports whether the arguments select a server command, which runs until it is stopped.
func runsDaemon(root *cobra.Command, args []string) bool {
	cmd, _, err := root.Find(args)
	return err == nil && cmd.Parent() == root && slices.Contains([]string{"coordinator", "worker", "up", "join", "serve", "ui"}, cmd.Name())
}

// reader returns a reader for job files that accepts the program's custom layers and recipes.
func (p Program) reader() job.Reader {
	return job.Reader{Kinds: p.Kinds, Decoding: dataset.Decoding{Cache: dataCache()}}
}

// execute runs the command that the arguments select. Control characters in the command's output are escaped.
func execute(ctx context.Context, root *cobra.Command, args []string) error {
	root.SetArgs(args)
	stdout, stderr := display.EscapingBoth(root.OutOrStdout(), root.ErrOrStderr())
	root.SetOut(stdout)
	root.SetErr(stderr)

	cmd, err := root.ExecuteContextC(display.WithArguments(ctx, args))
	if err == nil {
		return nil
	}
	if unknown := unknownCommand(root, args); unknown != nil {
		return unknown
	}
	return spelledError{err, display.WayOf(cmd.ErrOrStderr())}
}

// interruptionText returns the message to print instead of the error when a signal has stopped a command.
func interruptionText(err error) string {
	if stopped, ok := errors.AsType[usererr.Interruption](err); ok {
		return "interrupted; " + stopped.Error()
	}
	return "interrupted"
}

// report prints the error for the user and returns the exit code.
func report(out io.Writer, err error, interrupted bool) int {
	if code, ok := errors.AsType[usererr.ExitCode](err); ok {
		return int(code)
	}
	if interrupted {
		fmt.Fprintln(display.Escaping(out), "lockstep:", interruptionText(err))
		return exitInterrupted
	}
	fmt.Fprintln(display.Escaping(out), "lockstep:", join.Redact(err.Error()))
	if usererr.IsUsage(err) {
		return exitUsage
	}
	if errors.Is(err, verify.ErrUndecided) {
		return exitUndecided
	}
	return exitFailed
}
