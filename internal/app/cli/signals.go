package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/lockstep-ml/lockstep/internal/app/runner"
)

// untilSignal returns a context that the first of stopSignals ends. Only Ctrl-C cancels a job on a
// cluster, so the others give the cause runner.ErrDetached.
func untilSignal(parent context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, stopSignals()...)

	go func() {
		select {
		case <-ctx.Done():
		case s := <-signals:
			if s == os.Interrupt {
				cancel(nil)
			} else {
				cancel(runner.ErrDetached)
			}
		}
	}()
	return ctx, func() {
		cancel(nil)
		signal.Stop(signals)
	}
}

// stopSignals returns the signals that stop a command. SIGHUP is not among them if nohup has
// made the process ignore it.
func stopSignals() []os.Signal {
	all := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		all = append(all, syscall.SIGHUP)
	}
	return all
}
