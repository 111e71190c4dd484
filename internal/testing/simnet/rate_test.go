package simnet

import (
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// transfer sends a number of bytes on a new connection, and returns when they have arrived.
func transfer(t *testing.T, n *Network, from, to string, bytes int) {
	address := to + ":" + from
	l := n.Port(to).Listen(address)
	near, err := n.Port(from).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Error(err)
		return
	}
	go func() {
		near.Write(make([]byte, bytes))
		near.Close()
	}()
	far, _ := l.Accept()
	if got, err := io.Copy(io.Discard, far); got != int64(bytes) || err != nil {
		t.Errorf("%d of %d bytes arrived, %v", got, bytes, err)
	}
}

func TestConnectionsShareTheRate(t *testing.T) {
	for name, c := range map[string]struct {
		flows []string // sender and receiver
		want  time.Duration
	}{
		"one":             {[]string{"ab"}, 10 * time.Second},
		"one sender":      {[]string{"ab", "ac", "ad"}, 30 * time.Second},
		"one receiver":    {[]string{"ba", "ca"}, 20 * time.Second},
		"both directions": {[]string{"ab", "ba"}, 10 * time.Second},
		"chain":           {[]string{"ab", "bc", "cd"}, 10 * time.Second},
		"one limit":       {[]string{"xa"}, 10 * time.Second},
		"no limit":        {[]string{"xy"}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, began := New(time.Millisecond), time.Now()
			for _, host := range "abcd" {
				n.Rate(string(host), 1e5)
			}
			var flows sync.WaitGroup
			for _, f := range c.flows {
				flows.Go(func() {
					transfer(t, n, f[:1], f[1:], 1e6)
					if took := time.Since(began); (took - c.want).Abs() > 100*time.Millisecond {
						t.Errorf("%s: %s took %s, want %s", name, f, took, c.want)
					}
				})
			}
			flows.Wait()
		})
	}
}

func TestSmallPacketsDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(time.Millisecond)
		n.Rate("a", 1e5)
		var flows sync.WaitGroup
		for _, to := range "bcdefghi" {
			flows.Go(func() { transfer(t, n, "a", string(to), 1e6) })
		}
		time.Sleep(time.Second)
		began := time.Now()
		transfer(t, n, "a", "x", 100)
		if took := time.Since(began); took != 4*time.Millisecond { // there and back to connect, then rate and latency
			t.Errorf("a heartbeat took %s", took)
		}
		flows.Wait()
	})
}
