package tunnel

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// pair returns both ends of a tunnel over a round trip of 50 ms. The server's windows are those of a coordinator.
func pair(t *testing.T) (client, server net.Conn, network *simnet.Network, kill func()) {
	network = simnet.New(25 * time.Millisecond)
	network.Window = window
	here, there := network.Port("a"), network.Port("b")
	x, s := &Exchange{}, grpc.NewServer(grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(4*window))
	pb.RegisterTunnelsServer(s, x)
	go s.Serve(there.Listen("b:1"))
	options, err := secure.DialOptions(secure.Config{Dialer: here})
	if err != nil {
		t.Fatal(err)
	}
	e := NewEndpoint(Config{ToLeader: options, Leader: func() string { return "b:1" }, Log: zap.NewNop()})
	t.Cleanup(func() {
		e.Stop(s.Stop)
		x.Wait()
	})
	answer, done := x.Expect("right")
	defer done()
	if _, err := e.answer(t.Context(), &pb.Callback{Ticket: "wrong"}); err == nil {
		t.Fatal("a wrong ticket was accepted")
	}
	e.CallBack(&pb.Callback{Ticket: "right"})
	if client, err = e.Listener().Accept(); err != nil {
		t.Fatal(err)
	}
	if _, err := e.answer(t.Context(), &pb.Callback{Ticket: "right"}); err == nil {
		t.Fatal("a ticket was accepted twice")
	}
	return client, <-answer, network, there.Close
}

func inBothDirections(t *testing.T, test func(t *testing.T, from, to net.Conn)) {
	for _, name := range []string{"up", "down"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				from, to, _, _ := pair(t)
				defer from.Close()
				defer to.Close()
				if name == "down" {
					from, to = to, from
				}
				test(t, from, to)
			})
		})
	}
}

func TestAllBytesArriveQuicklyBeforeTheEnd(t *testing.T) {
	want := make([]byte, 20<<20)
	rand.NewChaCha8([32]byte{}).Read(want)
	inBothDirections(t, func(t *testing.T, from, to net.Conn) {
		began := time.Now()
		go func() {
			defer from.Close()
			from.Write(want)
		}()
		got, err := io.ReadAll(to)
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %d of %d bytes, and %v", len(got), len(want), err)
		}
		if rate := 8 * float64(len(want)) / time.Since(began).Seconds(); rate < 500e6 {
			t.Errorf("%.0f Mbit/s, want at least 500", rate/1e6)
		}
	})
}

func TestWriterWaitsForAReaderThatPauses(t *testing.T) {
	inBothDirections(t, func(t *testing.T, from, to net.Conn) {
		var written atomic.Int64
		go func() {
			for chunk := make([]byte, chunkBytes); written.Load() < 4*window; written.Add(chunkBytes) {
				from.Write(chunk)
			}
		}()
		time.Sleep(10 * time.Minute)
		if n := written.Load(); n > window+8*chunkBytes {
			t.Errorf("%d bytes are buffered", n)
		}
		if _, err := io.CopyN(io.Discard, to, 4*window); err != nil {
			t.Error(err)
		}
	})
}

func TestIdleTunnelKeepsItsMapping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server, network, kill := pair(t)
		defer client.Close()
		defer server.Close()
		for range 10 {
			before := network.Packets()
			if time.Sleep(5 * time.Second); network.Packets() == before {
				t.Fatal("no packet for 5 s")
			}
		}
		kill()
		if _, err := client.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "tunnel") {
			t.Errorf("after the loss of the server: %v", err)
		}
	})
}
