package mux

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/throttle"
)

const (
	// maxHandshakes limits the number of concurrent TLS handshakes. Workers and other clients each have their own limit
	// of this size.
	maxHandshakes = 16
	// handshakeQueueTimeout is how long a client may be queued for its TLS handshake before it is refused with the alert
	// "internal error". It is shorter than the clients' connection timeout.
	handshakeQueueTimeout = 1500 * time.Millisecond
)

// Congested reports whether any client is queued for its TLS handshake, or was refused after the given time. It checks
// both the workers' queue and the queue for other clients, because workers of release 0.4 and older end up in the
// latter.
func (m *Mux) Congested(after time.Time) bool {
	return m.workers.Congested(after) || m.others.Congested(after)
}

// throttled returns a TLS configuration for a single handshake. The handshake waits for a free slot after the
// ClientHello, which reveals what kind of client is connecting. The caller must call done after the handshake.
func (m *Mux) throttled() (_ *tls.Config, done func()) {
	release := func() {}
	conf := m.tls.Clone()
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if t := m.throttleOf(hello); t != nil {
			acquired, err := t.TryAcquire(context.Background(), handshakeQueueTimeout)
			if err != nil {
				return nil, err
			}
			release = acquired
		}
		return m.tls.GetConfigForClient(hello)
	}
	return conf, func() { release() }
}

// throttleOf returns the throttle that a client's TLS handshake must pass. It returns nil for Raft connections, which
// never wait. They are recognized by offering no application protocol (ALPN).
func (m *Mux) throttleOf(hello *tls.ClientHelloInfo) *throttle.Throttle {
	switch {
	case len(hello.SupportedProtos) == 0:
		return nil
	case secure.FromWorker(hello):
		return m.workers
	}
	return m.others
}
