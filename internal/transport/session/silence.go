package session

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// lowPriorityHeader is the gRPC metadata key with which a worker declares that it runs at low CPU priority.
const lowPriorityHeader = "lockstep-low-priority"

// lowPriorityTTL is how long a low-priority worker may be silent before it is declared lost. It must exceed the time
// that the worker can be starved of CPU, which is about four seconds on Windows. The connections of the all-reduce ring
// tolerate the same silence.
const lowPriorityTTL = 15 * time.Second

// WithLowPriority returns a context whose gRPC metadata declares that the worker runs at low CPU priority.
func WithLowPriority(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, lowPriorityHeader, "1")
}

// MinTTL returns the minimum time that the leader must let a worker be silent before declaring it lost, given the
// context of the worker's stream. It returns 0 unless the worker runs at low priority.
func MinTTL(stream context.Context) time.Duration {
	if len(metadata.ValueFromIncomingContext(stream, lowPriorityHeader)) > 0 {
		return lowPriorityTTL
	}
	return 0
}

// afterSilence calls f after the duration d, unless stop is called first. It splits the wait into two consecutive
// timers. A process that was starved of CPU during the first one thus still gets time to read the messages that arrived
// meanwhile.
func afterSilence(d time.Duration, f func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	first := time.AfterFunc(d-d/4, func() {
		if ctxtime.Sleep(ctx, d/4) == nil {
			f()
		}
	})
	return func() {
		first.Stop()
		cancel()
	}
}
