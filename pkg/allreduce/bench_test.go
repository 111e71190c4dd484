package allreduce_test

import (
	"fmt"
	"testing"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/credentials"

	"github.com/lockstep-ml/lockstep/internal/testing/linktest"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// BenchmarkSum measures all links in one process; bytes are those of the vector.
func BenchmarkSum(b *testing.B) {
	server, client := mutualTLS(b)
	for _, n := range []int{64, 1 << 18, 1 << 24} {
		b.Run(fmt.Sprintf("mem/bytes=%d", 4*n), func(b *testing.B) {
			links := linktest.Ring(2)
			benchmarkSum(b, n, func(rank int) (*allreduce.Ring, error) {
				return allreduce.New(rank, len(links), links[rank], allreduce.Options{Generation: 1})
			})
		})
		for _, k := range []struct {
			name           string
			server, client credentials.TransportCredentials
			network        bool
		}{{"shared", plain, plain, false}, {"tcp", plain, plain, true}, {"tls", server, client, true}} {
			b.Run(fmt.Sprintf("%s/bytes=%d", k.name, 4*n), func(b *testing.B) {
				peers := newPeers(b, 2, allreduce.HubOptions{NoSharedMemory: k.network}, k.server)
				conns := connect(b, peers, 1, k.client)
				defer closeConns(b, conns)
				var opts allreduce.Options // on one machine, Conn.Ring chooses segments that fit into shared memory
				if k.network {
					opts = allreduce.Options{SegmentBytes: allreduce.DefaultSegmentBytes, Window: allreduce.DefaultWindow}
				}
				benchmarkSum(b, n, func(rank int) (*allreduce.Ring, error) { return conns[rank].Ring(opts) })
			})
		}
	}
}

// benchmarkSum sums n numbers over two ranks.
func benchmarkSum(b *testing.B, n int, ring func(rank int) (*allreduce.Ring, error)) {
	b.SetBytes(int64(4 * n))
	b.ReportAllocs()
	var g errgroup.Group
	for rank := range 2 {
		r, err := ring(rank)
		if err != nil {
			b.Fatal(err)
		}
		v := make([]int32, n)
		g.Go(func() error {
			for range b.N {
				if err := r.SumInt32(b.Context(), v); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		b.Fatal(err)
	}
}
