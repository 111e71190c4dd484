package allreduce_test

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// BenchmarkSumPacked sums a bucket of int8 gradients over two ranks with TLS. Stripes need idle cores to save wall time, so it
// reports the CPU time of a rank per parameter: of the busiest goroutine that sums, of all that do, and of all others, which run the connections.
func BenchmarkSumPacked(b *testing.B) {
	const n, size = 1 << 20, 2
	server, client := mutualTLS(b)
	own, _ := denseTerms(size, n, 8)
	for _, stripes := range []bool{false, true} {
		b.Run(fmt.Sprint("stripes=", stripes), func(b *testing.B) {
			conns := connect(b, newPeers(b, size, allreduce.HubOptions{NoSharedMemory: true}, server), 1, client)
			defer closeConns(b, conns)

			goroutines := 1 + allreduce.Stripes(n) // of a rank: the caller, and the stripes
			spent, copying := make([]time.Duration, size*goroutines), make([]time.Duration, size)
			began := machine.CPUTime()
			var ranks errgroup.Group
			for rank, conn := range conns {
				ranks.Go(func() error {
					r, err := conn.Ring(allreduce.Options{Window: allreduce.DefaultWindow})
					if err != nil {
						return err
					}
					v, spent := make([]int32, n), spent[rank*goroutines:]
					err = r.SumInt32(b.Context(), v) // connects the stripes
					if stripes && err == nil {
						r.PackInStripes(n)
						r.AroundStripes(func(i int, work func()) { spent[1+i] += cpuTime(work) })
					}
					for i := 0; i < b.N && err == nil; i++ {
						copying[rank] += cpuTime(func() { copy(v, own[rank]) })
						spent[0] += cpuTime(func() { err = r.SumPacked(b.Context(), v, 8) })
					}
					return err
				})
			}
			if err := ranks.Wait(); err != nil {
				b.Fatal(err)
			}

			report := func(d time.Duration, name string) { b.ReportMetric(float64(d)/float64(b.N)/n, name+"-ns/param") }
			var summing time.Duration
			for _, d := range spent {
				summing += d / size
			}
			report(slices.Max(spent), "busiest")
			report(summing, "summing")
			report((machine.CPUTime()-began)/size-summing-copying[0], "others")
		})
	}
}

// cpuTime returns the CPU time of the calling goroutine in work.
func cpuTime(work func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began := machine.ThreadTime()
	work()
	return machine.ThreadTime() - began
}
