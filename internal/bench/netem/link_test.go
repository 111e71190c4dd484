package netem_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/netem"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
)

// pair connects two ends over a link.
func pair(t *testing.T, l netem.Link, inner net.Listener, dial func(context.Context, string, string) (net.Conn, error)) (caller, callee net.Conn) {
	t.Helper()
	listener := l.Listen(inner)
	defer listener.Close()
	caller, err := dial(t.Context(), "tcp", inner.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if callee, err = listener.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { caller.Close(); callee.Close() })
	return caller, callee
}

// pass sends data and returns how long it took to arrive.
func pass(t *testing.T, from, to net.Conn, data []byte) time.Duration {
	t.Helper()
	began := time.Now()
	go from.Write(data)
	got := make([]byte, len(data))
	if _, err := io.ReadFull(to, got); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, data) {
		t.Error("other bytes have arrived")
	}
	return time.Since(began)
}

func TestLink(t *testing.T) { synctest.Test(t, testLink) }

func testLink(t *testing.T) {
	data := make([]byte, 1<<20)
	for i := range data {
		data[i] = byte(i * i >> 8)
	}
	for _, c := range []struct {
		link  netem.Link
		bytes int
		least time.Duration
	}{
		{netem.Link{Latency: 20 * time.Millisecond}, 1, 20 * time.Millisecond},
		{netem.Link{Rate: 400e6}, len(data), 20 * time.Millisecond},
		{netem.Link{Rate: 400e6, Latency: 10 * time.Millisecond}, len(data), 30 * time.Millisecond},
	} {
		port := simnet.New(0).Port("host")
		caller, callee := pair(t, c.link, port.Listen("host:1"), port.DialContext)
		for _, way := range [][2]net.Conn{{caller, callee}, {callee, caller}} {
			if took := pass(t, way[0], way[1], data[:c.bytes]); took < c.least || took > c.least*3/2 {
				t.Errorf("%+v: %d bytes took %s, want about %s", c.link, c.bytes, took, c.least)
			}
		}
	}
}

func TestConnections(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	caller, callee := pair(t, netem.Link{Latency: time.Millisecond}, inner, new(net.Dialer).DialContext)
	if callee.RemoteAddr().String() != caller.LocalAddr().String() {
		t.Errorf("the caller is %s, want %s", callee.RemoteAddr(), caller.LocalAddr())
	}
	callee.SetReadDeadline(time.Now().Add(time.Millisecond))
	if _, err := callee.Read(make([]byte, 1)); err == nil {
		t.Error("a read without data ends without an error")
	}
	// What was sent before the end still arrives.
	callee.SetReadDeadline(time.Time{})
	caller.Write([]byte("last"))
	caller.Close()
	if got, err := io.ReadAll(callee); err != nil || string(got) != "last" {
		t.Errorf("read %q, %v; want \"last\"", got, err)
	}
}

func TestRate(t *testing.T) {
	for text, want := range map[string]string{"1Gbit": "1Gbit", "1000Mbit": "1Gbit", "2.5Gbit": "2500Mbit", "64kbit": "64kbit", "9bit": "9bit"} {
		var r netem.Rate
		if err := r.Set(text); err != nil || r.String() != want {
			t.Errorf("%s is read as %s, %v; want %s", text, r, err, want)
		}
	}
	for _, text := range []string{"", "1", "1Gb", "-1Gbit", "0bit", "NaNbit", "Gbit", "1e30Gbit"} {
		if err := new(netem.Rate).Set(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
	if err := (netem.Link{Rate: -1, Latency: time.Hour}).Validate(); err == nil {
		t.Error("a negative rate and a latency of an hour are accepted")
	}
}
