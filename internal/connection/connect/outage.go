package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// reportOutage prints a line when the cluster becomes unreachable, and another when it is back. It is the default for
// client.Config.OnOutage.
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
	return errors.Is(err, client.ErrUnreachable) && !errors.As(err, new(interface{ CertificateRefused() }))
}

// awaitCluster waits until the cluster responds to a new client, for at most the session's reconnect timeout. The client
// cannot do that by itself, because it waits out only the outages of a cluster that it has already reached.
func (s *Session) awaitCluster(ctx context.Context, c *client.Client) error {
	began, limit := time.Now(), cmp.Or(s.ReconnectTimeout, s.Patience)
	for {
		_, err := c.Nodes(ctx)
		if !isOutage(err) {
			return err
		}
		if waited := time.Since(began); limit > 0 && waited >= limit {
			return fmt.Errorf("stopped waiting after %s: %w", waited.Round(time.Second), err)
		}
	}
}

// Await waits for a cluster that is down, but only if the user has set ReconnectTimeout.
func (s *Session) Await(ctx context.Context) error {
	if s.ReconnectTimeout == 0 {
		return nil
	}
	return s.Reconnect(ctx, func(context.Context, *client.Client) error { return nil })
}

// OfferToWait adds a hint about --reconnect-timeout to the error of a command that found the cluster down at its start.
func (s *Session) OfferToWait(err error) error {
	if s.ReconnectTimeout != 0 || !isOutage(err) {
		return err
	}
	return usererr.Hint(err, "if the cluster is only down for a while, set "+pipe.Phrase(s.log(), "--reconnect-timeout", "reconnect_timeout")+" to wait for it")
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
