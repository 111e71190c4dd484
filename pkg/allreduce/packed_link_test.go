package allreduce_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

var latency = flag.Duration("latency", 100*time.Microsecond, "one way, in TestPackedSumsFillTheLink")

// gigabit is the bytes per second of the links of a cluster.
const gigabit = 125e6

// ethernet is a switch that stores and forwards packets. With the rates of simnet, which has no buffers, two
// connections to one machine would stall the links of their senders.
type ethernet struct {
	up, down map[string]chan packet // by host
	rate     int                    // bytes per second
}

type packet struct {
	data []byte
	conn *switchedConn
}

// switchedConn writes through an ethernet.
type switchedConn struct {
	net.Conn
	up, down chan packet
}

// plug adds a machine, until stop is closed.
func (e *ethernet) plug(host string, stop chan struct{}) {
	carry := func(deliver func(packet)) chan packet {
		queue := make(chan packet, 4096) // more than the ranks have in flight
		go func() {
			for {
				select {
				case p := <-queue:
					time.Sleep(time.Duration(len(p.data)) * time.Second / time.Duration(e.rate))
					deliver(p)
				case <-stop:
					return
				}
			}
		}()
		return queue
	}
	e.up[host] = carry(func(p packet) { p.conn.down <- p })
	e.down[host] = carry(func(p packet) { _, _ = p.conn.Conn.Write(p.data) }) // the reader learns of an error too
}

func (n *memoryNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := n.Port.DialContext(ctx, network, address)
	if err != nil || n.ethernet == nil {
		return conn, err
	}
	to, _, _ := strings.Cut(address, ":")
	return &switchedConn{conn, n.ethernet.up[n.host], n.ethernet.down[to]}, nil
}

func (c *switchedConn) Write(b []byte) (int, error) {
	for data := range slices.Chunk(slices.Clone(b), 3000) {
		c.up <- packet{data, c}
	}
	return len(b), nil
}

// cluster returns rings whose ranks each have a machine on an ethernet, under fake time.
func cluster(t *testing.T, size, rate int, latency time.Duration) []*allreduce.Ring {
	stop := make(chan struct{})
	t.Cleanup(func() {
		time.Sleep(patient) // fake time stops with the test, so let pending timeouts expire
		close(stop)
	})
	network, peers := simnet.New(latency), make([]*peer, size)
	e := &ethernet{map[string]chan packet{}, map[string]chan packet{}, rate}
	for i := range peers {
		host := fmt.Sprint("machine", i)
		e.plug(host, stop)
		peers[i] = newPeer(t, allreduce.HubOptions{Dialer: &memoryNetwork{Port: network.Port(host), host: host, ethernet: e}, NoSharedMemory: true}, plain)
	}
	conns, rs := connect(t, peers, 1, plain), make([]*allreduce.Ring, size)
	t.Cleanup(func() { closeConns(t, conns) })
	for i, c := range conns {
		var err error
		if rs[i], err = c.Ring(allreduce.Options{}); err != nil {
			t.Fatal(err)
		}
	}
	return rs
}

// utilization returns the fraction of its link that a rank fills while it sums buckets of numbers of 4 bits.
func utilization(t *testing.T, rs []*allreduce.Ring, buckets, n int, sum func(*allreduce.Ring, context.Context, []int32, int) error) float64 {
	terms := make([]int32, n+len(rs))
	for i, x := 0, uint32(1); i < len(terms); i++ {
		x = x*1664525 + 1013904223
		terms[i] = int32(x) >> 28
	}
	began, before := time.Now(), rs[0].Sent()
	if err := errors.Join(all(rs, func(r *allreduce.Ring) (err error) {
		v := make([]int32, 2*n)
		for i := 0; i < buckets && err == nil; i++ {
			copy(v[i%2*n:][:n], terms[r.Rank():])
			err = sum(r, t.Context(), v[i%2*n:][:n], 4)
		}
		return errors.Join(err, r.SumInt32(t.Context(), nil))
	})...); err != nil {
		t.Fatal(err)
	}
	return float64(rs[0].Sent()-before) / gigabit / time.Since(began).Seconds()
}

// Single buckets fill a link of 1 Gbit/s if two are in flight.
func TestPackedSumsFillTheLink(t *testing.T) {
	const bucket = 1 << 18
	for _, size := range []int{8, 16} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rs := cluster(t, size, gigabit, *latency)
				utilization(t, rs, 7, bucket, (*allreduce.Ring).StartPacked) // the ranks choose their algorithm
				alone := utilization(t, rs, 3, bucket, (*allreduce.Ring).SumPacked)
				got := utilization(t, rs, 12, bucket, (*allreduce.Ring).StartPacked)
				if t.Logf("%d ranks fill %.2f of the link, and %.2f with one bucket at a time", size, got, alone); got < 0.9 {
					t.Fail()
				}
			})
		})
	}
}
