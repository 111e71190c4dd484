package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// ringSecondsPerByte measures the CPU time that an all-reduce costs a worker for each byte that it sends. This covers
// bit packing, TLS and TCP, for both sending and receiving. bits is the width of the quantized gradients, or 0 for the
// full 32 bits. The measurement uses two ranks on loopback.
func ringSecondsPerByte(ctx context.Context, bits int) (float64, error) {
	const elements, warmUp, sums = 1 << 20, 10, 20
	dir, err := os.MkdirTemp("", "lockstep-ring-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	rings, closeRings, err := ringOfTwo(ctx, dir)
	defer closeRings()
	if err != nil {
		return 0, err
	}
	gradient, vectors := make([]int32, elements), [2][]int32{}
	for i := range gradient {
		gradient[i] = int32(rand.NormFloat64() * math.Ldexp(1, min(bits, 14)-3))
	}
	var cpu time.Duration
	var sent int64
	for i := 0; i < warmUp+sums && err == nil; i++ {
		if i == warmUp {
			cpu, sent = machine.CPUTime(), rings[0].Sent()
		}
		var ranks errgroup.Group
		for rank, ring := range rings {
			ranks.Go(func() error {
				vectors[rank] = append(vectors[rank][:0], gradient...)
				if bits == 0 {
					return ring.SumInt32(ctx, vectors[rank])
				}
				return ring.SumPacked(ctx, vectors[rank], bits)
			})
		}
		err = ranks.Wait()
	}
	return (machine.CPUTime() - cpu).Seconds() / 2 / float64(rings[0].Sent()-sent), err
}

// ringOfTwo connects two ranks in this process over TLS, and stores their key in dir. The caller must call stop, even
// after an error.
func ringOfTwo(ctx context.Context, dir string) (rings [2]*allreduce.Ring, stop func(), err error) {
	var stops []func()
	stop = func() {
		for _, f := range stops {
			f()
		}
	}
	key, err := secure.Private(dir, time.Now())
	serverCreds, serverErr := secure.ServerCredentials(key, loopback+":0")
	clientCreds, clientErr := secure.ClientCredentials(key)
	if err = errors.Join(err, serverErr, clientErr); err != nil {
		return rings, stop, err
	}
	var hubs []*allreduce.Hub
	var members []allreduce.Member
	for rank := range rings {
		l, err := net.Listen("tcp", loopback+":0")
		if err != nil {
			return rings, stop, err
		}
		hub := allreduce.NewHub(allreduce.HubOptions{NoSharedMemory: true})
		server := grpc.NewServer(grpc.Creds(hub.ServerCredentials(serverCreds)))
		go func() { _ = server.Serve(l) }() // Serve returns when the server is stopped.
		hubs, members, stops = append(hubs, hub), append(members, allreduce.Member{ID: fmt.Sprint("rank ", rank), Address: l.Addr().String()}), append(stops, server.Stop, hub.Stop)
	}
	var ranks errgroup.Group
	for rank, hub := range hubs {
		ranks.Go(func() error {
			conn, err := hub.Join(ctx, allreduce.Membership{Job: "bench", Generation: 1, Rank: rank, Members: members}, clientCreds)
			if err == nil {
				rings[rank], err = conn.Ring(ringOptions(transport{tcp: true}, 0))
			}
			return err
		})
	}
	err = ranks.Wait()
	return rings, stop, err
}
