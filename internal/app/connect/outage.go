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

// reportOutage prints a line when the cluster becomes unreachable, and another when it is back. It is the default for
// client.Config.OnOutage.
//
// Do not change the first words of these lines: release 0.8 of the Python package uses them to decide which lines to
// show.
func (s *Session) reportOutage(cause error) {
	if cause == nil {
		pipe.Notify(s.log(), "the cluster answers again")
		return
	}

	if display.IsTerminal(s.log()) {
		fmt.Fprintln(s.log()) // End the line of the progress bar first.
	}
	pipe.Notify(s.log(), "waiting for the cluster to return: %s", display.OneLine(cause.Error()))
}

// isOutage reports whether err means that the cluster is temporarily unreachable. TLS errors do not count, because
// waiting does not fix them.
func isOutage(err error) bool {
	return errors.Is(err, client.ErrUnreachable) && !strings.Contains(err.Error(), "tls: ")
}

// AwaitCluster waits for the end of a cluster outage that made a call fail inside [Session.Follow]. It returns nil once
// the cluster responds again, and gives up after the same reconnect timeout that applies to watching a job. If the
// failure was not caused by an outage, AwaitCluster returns it immediately.
func (s *Session) AwaitCluster(ctx context.Context, c *client.Client, failure error) error {
	limited, limit := ctx, cmp.Or(s.ReconnectTimeout, s.Patience)
	if limit > 0 {
		var cancel context.CancelFunc
		// Use a timer instead of a context deadline. gRPC would send a deadline to the coordinator, where it could
		// expire first and cause a different error.
		limited, cancel = context.WithCancel(ctx)
		defer cancel()

		// Subtract the time that the failed call has already spent waiting for the cluster.
		left := limit - cmp.Or(s.Patience, talkPatience)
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

// followedError is the error that the client returns when it gives up watching a job or a hyperparameter search.
// Followed returns the id of that job or search.
type followedError interface {
	error
	Followed() (id string)
}

// lostHint returns advice on how to reattach to a job or search that the client stopped watching because of a cluster
// outage. It returns "" for all other errors.
func (s *Session) lostHint(err error) string {
	lost, ok := errors.AsType[followedError](err)
	if !ok || !isOutage(err) {
		return ""
	}

	limit := pipe.Phrase(s.log(), "--reconnect-timeout", "reconnect_timeout") + " sets how long to wait"
	if usererr.HasHint(err) { // The caller has already explained how to continue, so only mention the timeout setting.
		return limit
	}
	return fmt.Sprintf("%s is not cancelled: once the cluster is back, `lockstep watch %[1]s` follows it and `lockstep download %[1]s` fetches its model;\n  %s",
		lost.Followed(), limit)
}
