package mux

import (
	"crypto/tls"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// tlsMux serves a Mux at localhost:1, and returns a function that shakes hands with it from a machine.
func tlsMux(t *testing.T, network *simnet.Network) (_ *Mux, handshake func(from string, protocols ...string) error) {
	dir := t.TempDir()
	err := errors.Join(secure.GenerateCA(dir, time.Now()), secure.Issue(dir, "machine", nil, time.Now()))
	server, serverErr := secure.ServerTLS(secure.Files(dir, "machine"), "")
	client, clientErr := secure.ClientTLS(secure.Files(dir, "machine"))
	if err := errors.Join(err, serverErr, clientErr); err != nil {
		t.Fatal(err)
	}
	m := New(network.Port("localhost").Listen("localhost:1"), server, nil, nil, zap.NewNop())
	var serving sync.WaitGroup
	serving.Go(func() { _ = m.Serve() }) // until Close
	t.Cleanup(serving.Wait)
	t.Cleanup(m.Close)
	return m, func(from string, protocols ...string) error {
		conn, err := network.Port(from).DialContext(t.Context(), "tcp", "localhost:1")
		if err != nil {
			return err
		}
		defer conn.Close()
		conf := client()
		conf.ServerName, conf.NextProtos = "localhost", protocols
		return tls.Client(conn, conf).Handshake()
	}
}

func TestUsersAndRaftDoNotQueueBehindWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 220 * time.Millisecond
		const admitted = int(handshakeQueueTimeout/roundTrip+1) * maxHandshakes
		network := simnet.New(0)
		network.Slow("lab", "localhost", roundTrip/2)
		m, handshake := tlsMux(t, network)
		results := make(chan error)
		for range admitted + 5 {
			go func() { results <- handshake("lab", "h2", "lockstep-worker") }()
		}
		time.Sleep(2 * roundTrip)
		began := time.Now()
		if err := errors.Join(handshake("desk", "h2"), handshake("desk")); err != nil || time.Since(began) > 0 || !m.Congested(began) {
			t.Errorf("a user and Raft waited %s beside a queue of workers: %v", time.Since(began), err)
		}
		refused := 0
		for range admitted + 5 {
			if err := <-results; err != nil {
				if refused++; !strings.Contains(err.Error(), "remote error: tls: internal error") { // by which workers know to back off
					t.Error(err)
				}
			}
		}
		if refused != 5 || !m.Congested(began) || m.Congested(time.Now()) {
			t.Errorf("%d workers were refused, want 5", refused)
		}
	})
}
