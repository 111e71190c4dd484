package secure

import (
	"context"
	"net"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// A connection finds a machine that has got another address, as restarted containers do.
func TestNameThatMoved(t *testing.T) {
	tier.WineLacks(t, "the option SIO_UDP_NETRESET, without which Go opens no UDP socket")
	addresses := [][4]byte{{127, 0, 0, 2}, {127, 0, 0, 1}} // only the second one answers
	server := serveDNS(t, func() [4]byte {
		a := addresses[0]
		addresses = addresses[len(addresses)-1:]
		return a
	})
	normal := net.DefaultResolver
	defer func() { net.DefaultResolver = normal }()
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", server)
	}}

	dial, err := DialOptions(Config{})
	if err != nil {
		t.Fatal(err)
	}
	quick := grpc.ConnectParams{MinConnectTimeout: time.Second, Backoff: backoff.Config{BaseDelay: 10 * time.Millisecond, MaxDelay: 10 * time.Millisecond}}
	conn, err := grpc.NewClient("moved.test:"+serve(t), append(dial, grpc.WithConnectParams(quick))...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}, grpc.WaitForReady(true)); err != nil {
		t.Error(err)
	}
}

// serveDNS runs a DNS server that gives every name the address that next returns, and returns its own.
func serveDNS(t *testing.T, next func() [4]byte) string {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() { conn.Close(); <-done })
	go func() {
		defer close(done)
		buf := make([]byte, 1500)
		for {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return // closed
			}
			var m dnsmessage.Message
			if m.Unpack(buf[:n]) != nil || len(m.Questions) == 0 {
				continue
			}
			m.Response, m.Additionals = true, nil
			if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
				m.Answers = []dnsmessage.Resource{{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class},
					Body:   &dnsmessage.AResource{A: next()},
				}}
			}
			if answer, err := m.Pack(); err == nil {
				_, _ = conn.WriteTo(answer, from)
			}
		}
	}()
	return conn.LocalAddr().String()
}
