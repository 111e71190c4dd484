package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
)

// untilSignal returns a context that is cancelled when the process receives one of the stopSignals. Only Ctrl-C should
// cancel a job on a running cluster. The other signals therefore set the cause runner.ErrDetached, which leaves the job
// running.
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

// stopSignals returns the signals that stop a command. SIGHUP is omitted if the process already ignores it, as it does
// under nohup.
func stopSignals() []os.Signal {
	all := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		all = append(all, syscall.SIGHUP)
	}
	return all
}
