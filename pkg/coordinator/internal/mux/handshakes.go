package mux

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/throttle"
)

const (
	// maxHandshakes is the number of TLS handshakes that run at once for workers, and again for other clients.
	maxHandshakes = 16
	// handshakePatience is how long a client may queue for its handshake, which is less than it waits for a connection.
	// It is then refused with the alert "internal error".
	handshakePatience = 1500 * time.Millisecond
)

// Congested reports whether clients queue for their handshake, or one was refused after the given time. Workers of
// release 0.4 and older are among the other clients.
func (m *Mux) Congested(after time.Time) bool {
	return m.workers.Congested(after) || m.others.Congested(after)
}

// throttled returns the configuration for one handshake, which queues once the client's first message has
// told who calls. The caller must call done after the handshake.
func (m *Mux) throttled() (_ *tls.Config, done func()) {
	release := func() {}
	conf := m.tls.Clone()
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if t := m.throttleOf(hello); t != nil {
			acquired, err := t.TryAcquire(context.Background(), handshakePatience)
			if err != nil {
				return nil, err
			}
			release = acquired
		}
		return m.tls.GetConfigForClient(hello)
	}
	return conf, func() { release() }
}

// throttleOf returns the queue of a client, or nil for Raft, which offers no application protocol and never waits.
func (m *Mux) throttleOf(hello *tls.ClientHelloInfo) *throttle.Throttle {
	switch {
	case len(hello.SupportedProtos) == 0:
		return nil
	case secure.FromWorker(hello):
		return m.workers
	}
	return m.others
}
