package launch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// commandGrace is how long the user's command has to exit after a signal before it gets a stronger one. The period is
// long because a script may be saving files of its own.
const commandGrace = time.Minute

// checkCommand returns an error if the program of the user's command cannot be found. The error includes a hint for the
// most likely mistake.
func checkCommand(command []string) error {
	name := command[0]
	_, err := exec.LookPath(name)
	if err == nil {
		return nil
	}

	problem := fmt.Errorf("the command %q is not a program in the PATH", name)
	switch _, missing := os.Stat(name); {
	case slices.Contains(command, "--"):
		return usererr.Hint(problem, "only flags may come before --, and --hosts takes a comma-separated list, as in --hosts a,b,c")
	case missing == nil:
		return usererr.Hint(problem, "to run a script, name its interpreter too, as in `lockstep run -- python train.py`")
	}
	return usererr.Hint(problem, "give the whole command, as in `lockstep run -- lockstep train data.csv --target label`")
}

// runCommand runs the user's command with additional environment variables, and returns its exit code as a shell would
// report it. When ctx is cancelled, it stops the command and waits for it to exit.
func runCommand(ctx context.Context, command, variables []string) (int, error) {
	if err := checkCommand(command); err != nil {
		return 0, err
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	inherited := slices.DeleteFunc(launchenv.WithoutRank(os.Environ()), func(v string) bool { return strings.HasPrefix(v, SecretVariable+"=") })
	cmd.Env = slices.Concat(inherited, variables)

	// In a terminal the command must stay in the foreground process group, so that it can read input and gets Ctrl-C.
	// Elsewhere it gets a group of its own, so that a signal also reaches the processes that a script has started.
	grouped := !hasTerminal()
	cmd.SysProcAttr = childAttributes(grouped)

	// On Linux, the child gets its parent-death signal when the OS thread that started it exits. Lock the thread, so
	// that it lives as long as the command.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("cannot start the command: %w", err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // Ignore the error, because we read the exit status from cmd.ProcessState below.
	}()

	select {
	case <-exited:
	case <-ctx.Done():
		stopCommand(cmd.Process, grouped, errors.Is(context.Cause(ctx), client.ErrDetached), exited)
	}
	if grouped {
		// Stop any background processes that the command has left in its process group.
		sendSignal(cmd.Process, true, syscall.SIGTERM)
	}

	if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return signalCodes + int(status.Signal()), nil
	}
	return cmd.ProcessState.ExitCode(), nil
}

// stopCommand sends SIGINT, SIGTERM and finally SIGKILL to the user's command, and waits for commandGrace between the
// signals. It returns as soon as the given channel is closed, which means that the command has exited. The caller sets
// the "terminated" argument if `lockstep run` was stopped by something other than Ctrl-C, and SIGINT is then skipped.
func stopCommand(process *os.Process, grouped, terminated bool, exited <-chan struct{}) {
	exits := func() bool {
		select {
		case <-exited:
			return true
		case <-time.After(commandGrace):
			return false
		}
	}

	if !terminated {
		// If the command shares our terminal, it has already received the Ctrl-C. A second SIGINT would mean "stop
		// without saving", so send one only to a command in its own process group.
		if grouped {
			sendSignal(process, true, syscall.SIGINT)
		}
		if exits() {
			return
		}
	}

	sendSignal(process, grouped, syscall.SIGTERM)
	if !exits() {
		sendSignal(process, grouped, syscall.SIGKILL)
		<-exited
	}
}
