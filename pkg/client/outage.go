package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
)

// outageAfter is how long calls must fail to count as an outage. Most elections are shorter.
const outageAfter = 3 * time.Second

// contact knows whether the cluster answers. As a stats.Handler it sees the messages of all calls.
type contact struct {
	reached  atomic.Bool // at any time
	onOutage func(error) // may be nil

	mu   sync.Mutex // guards lost, and orders the calls of onOutage
	lost bool
}

// report notes the cause of an outage, or with nil that the cluster answers.
func (c *contact) report(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	lost := cause != nil
	if lost != c.lost && c.onOutage != nil {
		c.onOutage(cause)
	}
	c.lost = lost
}

func (c *contact) HandleRPC(_ context.Context, event stats.RPCStats) {
	if _, received := event.(*stats.InPayload); received {
		c.reached.Store(true)
		c.report(nil)
	}
}

func (*contact) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*contact) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*contact) HandleConn(context.Context, stats.ConnStats)                       {}

// follow is retryConn for a call that follows a job or a search, and so waits for a cluster that has answered before.
func (c *Client) follow(ctx context.Context, id string, do func(context.Context, *grpc.ClientConn) (worked bool, err error)) error {
	err := c.retryFor(ctx, c.reconnectTimeout, do)
	if _, own := err.(callerError); !own && errors.Is(err, ErrUnreachable) {
		return lostError{id, err}
	}
	return unmark(err)
}

// lostError is ErrUnreachable for a call that follows a job or a search.
type lostError struct {
	id    string
	cause error
}

func (e lostError) Error() string { return fmt.Sprintf("stopped waiting for %s: %v", e.id, e.cause) }
func (e lostError) Unwrap() error { return e.cause }

// Followed returns the id of the job or search.
func (e lostError) Followed() string { return e.id }

// refusesCertificate reports whether a coordinator has ended the TLS handshake, which waiting does not cure.
func refusesCertificate(err error) bool { return strings.Contains(err.Error(), "remote error: tls:") }
