package connect

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// Timeouts exist to notice a wrong address or a dead cluster. Inside `lockstep run` the address is right, and a file lock
// shows whether the launch is alive. A session therefore waits for the coordinator of its own launch, however busy the
// machine is, and gives up as soon as that launch has ended.

// Unlimited is a timeout that never expires in practice, and that can still be added to the current time.
const Unlimited = 100 * 365 * 24 * time.Hour

// launchCheckInterval is the time between two checks that the `lockstep run` which started this command is still running.
const launchCheckInterval = 500 * time.Millisecond

var errLaunchEnded = errors.New("the `lockstep run` that started this command has ended; run it again to continue from its last checkpoint")

// launch returns the cluster of the enclosing `lockstep run` if the session connects to it, and otherwise nil.
func (s *Session) launch() *launchenv.Cluster {
	launch, _ := launchenv.Inside() // Ignore the error: the session then has the usual timeouts.
	if launch == nil || !slices.Equal(s.Coordinators, []string{launch.Address}) || s.Security.Cert != launch.Cert {
		return nil
	}
	return launch
}

// patience returns how long to keep looking for a coordinator that responds. Zero selects the default timeouts.
func (s *Session) patience() time.Duration {
	switch {
	case s.Patience != 0 || s.launch() == nil:
		return s.Patience
	case s.ReconnectTimeout > 0:
		return s.ReconnectTimeout
	}
	return Unlimited
}

// whileLaunchLives calls the given function, and cancels it if the session's launch ends.
func (s *Session) whileLaunchLives(ctx context.Context, do func(context.Context) error) error {
	launch := s.launch()
	if launch == nil {
		return do(ctx)
	}

	living, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		for ctxtime.Sleep(living, launchCheckInterval) == nil {
			if launch.HasEnded() {
				cancel(client.ErrDetached) // With this cause, nobody tries to cancel a job on the dead cluster.
			}
		}
	})

	err := do(living)
	if err != nil && living.Err() != nil && ctx.Err() == nil {
		return errLaunchEnded
	}
	return err
}
