package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// reportOutage implements client.Config.OnOutage. Release 0.8 of the Python package passes these lines on by their first words.
func (s *Session) reportOutage(cause error) {
	if cause == nil {
		pipe.Notify(s.log(), "the cluster answers again")
		return
	}

	if display.IsTerminal(s.log()) {
		fmt.Fprintln(s.log()) // after the progress bar
	}
	pipe.Notify(s.log(), "waiting for the cluster to return: %s", display.OneLine(cause.Error()))
}

// isOutage reports whether waiting may cure an error.
func isOutage(err error) bool {
	return errors.Is(err, client.ErrUnreachable) && !strings.Contains(err.Error(), "tls: ")
}

// AwaitCluster returns nil once the outage is over that has caused a failure within Follow. It waits as long as the
// calls that follow a job, and returns other failures at once.
func (s *Session) AwaitCluster(ctx context.Context, c *client.Client, failure error) error {
	limited, limit := ctx, cmp.Or(s.ReconnectTimeout, s.Patience)
	if limit > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithCancel(ctx) // a deadline could expire at the coordinator first, with another error
		defer cancel()

		left := limit - cmp.Or(s.Patience, talkPatience) // the failed call has waited too
		defer time.AfterFunc(left, cancel).Stop()
	}

	err := failure
	for isOutage(err) {
		_, err = c.Nodes(limited)
	}
	if err != nil && limited.Err() != nil {
		return cmp.Or(ctx.Err(), failure)
	}
	return err
}

// followedError is the error of a client that has given up on a job or a search.
type followedError interface {
	error
	Followed() (id string)
}

// lostHint says how to get back to what a client has followed until an outage, or returns "".
func (s *Session) lostHint(err error) string {
	lost, ok := errors.AsType[followedError](err)
	if !ok || !isOutage(err) {
		return ""
	}

	limit := pipe.Phrase(s.log(), "--reconnect-timeout", "reconnect_timeout") + " sets how long to wait"
	if usererr.HasHint(err) { // the caller knows the way back
		return limit
	}
	return fmt.Sprintf("%s is not cancelled: once the cluster is back, `lockstep watch %[1]s` follows it and `lockstep download %[1]s` fetches its model;\n  %s",
		lost.Followed(), limit)
}
