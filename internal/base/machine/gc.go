package machine

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// By default, Go lets garbage grow as large as the live heap. LimitHeap allows only garbageBytes of garbage, or
	// minGCPercent of the heap if that is more. A large heap consists mostly of tensors, which the collector need not
	// scan.
	garbageBytes = 24 << 20
	minGCPercent = 5
	// garbagePerGoroutine is the additional garbage that is allowed for each goroutine. Every collection scans all
	// stacks and what they point to, and a coordinator has several goroutines for each worker.
	garbagePerGoroutine = 32 << 10
	// outsideHeap is the part of the memory limit that is reserved for the program's code and for the shared-memory
	// regions of the all-reduce.
	outsideHeap = 48 << 20
	// heapInterval is the time between two measurements of the live heap.
	heapInterval = 250 * time.Millisecond
)

// LimitHeap configures the garbage collector of this process until ctx ends. maxPercent is the value of GOGC for a
// small heap. The environment variables GOMEMLIMIT and GOGC take precedence.
func LimitHeap(ctx context.Context, maxPercent int) {
	if memory := Memory(); memory > 2*outsideHeap && os.Getenv("GOMEMLIMIT") == "" {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(memory - outsideHeap))
	}
	if os.Getenv("GOGC") != "" {
		return
	}
	percent := gcPercent(0, 0, 0, maxPercent)
	defer debug.SetGCPercent(debug.SetGCPercent(percent))
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	for tick := time.Tick(heapInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		metrics.Read(heap)
		if want := gcPercent(heap[0].Value.Uint64(), heap[1].Value.Uint64(), runtime.NumGoroutine(), maxPercent); want != percent {
			percent = want
			debug.SetGCPercent(percent)
		}
	}
}

// gcPercent returns the value of GOGC for a live heap of the given size in bytes. The allowed garbage grows with the
// number of bytes that a collection has to scan. Otherwise processing a list of a million files would take quadratic
// time.
func gcPercent(live, scanned uint64, goroutines, maxPercent int) int {
	garbage := max(garbageBytes, scanned/2) + uint64(goroutines)*garbagePerGoroutine
	return max(int(min(100*garbage/max(live, 1), uint64(maxPercent))), minGCPercent)
}
