package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/lockstep-ml/lockstep/internal/transport/refusal"
)

// outageAfter is how long calls must keep failing before the client reports an outage. Most leader elections take less
// time than this.
const outageAfter = 3 * time.Second

// contact tracks whether the cluster is responding. It implements gRPC's stats.Handler, so that it sees the responses
// to all calls.
type contact struct {
	// reached is true if silence counts as an outage and not as a wrong address. That is so once the cluster has
	// responded, and from the start if Config.ReconnectTimeout is set.
	reached  atomic.Bool
	onOutage func(error) // may be nil

	mu   sync.Mutex // mu guards lost and serializes the calls to onOutage.
	lost bool
}

// report records that an outage has begun, or that it has ended if cause is nil. It calls onOutage only when the state
// changes.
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

// follow runs a long-lived call, such as a watch or a download, for the job or search id. It fails over like retryConn,
// but if the cluster has responded before, it retries for Config.ReconnectTimeout instead of Config.Patience.
func (c *Client) follow(ctx context.Context, id string, do func(context.Context, *grpc.ClientConn) (worked bool, err error)) error {
	err := c.retryFor(ctx, c.reconnectTimeout, do)
	if _, own := err.(callerError); !own && errors.Is(err, ErrUnreachable) {
		return lostError{id, err}
	}
	return unmark(err)
}

// reach makes sure that the cluster has responded to this client, before a call that may run for long without a
// response. If that call then fails, the client knows that the cause is an outage and not a wrong address.
func (c *Client) reach(ctx context.Context) error {
	if c.contact.reached.Load() {
		return nil
	}
	if _, err := c.Nodes(ctx); errors.Is(err, ErrUnreachable) {
		return fmt.Errorf("%w; set Config.ReconnectTimeout to wait for a cluster that is down", err)
	}
	return nil // The call that follows reports any other error better.
}

// lostError wraps ErrUnreachable with the ID of the job or search that the client was waiting for.
type lostError struct {
	id    string
	cause error
}

func (e lostError) Error() string { return fmt.Sprintf("stopped waiting for %s: %v", e.id, e.cause) }
func (e lostError) Unwrap() error { return e.cause }

// Followed returns the ID of the job or search that the client was waiting for.
func (e lostError) Followed() string { return e.id }

// refusesCertificate reports whether a coordinator rejected the TLS handshake. Waiting longer does not fix such an
// error.
func refusesCertificate(err error) bool { return refusal.OfTLS(err).IsAlert() }

// certificateError wraps the ErrUnreachable that a client returns after the cluster has rejected its TLS handshake.
type certificateError struct{ error }

func (e certificateError) Unwrap() error { return e.error }

// CertificateRefused is a marker method that lets other packages recognize this error with errors.As.
func (certificateError) CertificateRefused() {}
