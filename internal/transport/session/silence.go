package session

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// lowPriorityHeader is the gRPC metadata by which a worker says that it yields the CPU.
const lowPriorityHeader = "lockstep-low-priority"

// lowPriorityTTL outlasts the waits of such a worker for a busy CPU: Windows runs a starved thread only after
// about four seconds. The links of a ring are as patient.
const lowPriorityTTL = 15 * time.Second

// WithLowPriority returns the context for the sessions of a worker that yields the CPU.
func WithLowPriority(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, lowPriorityHeader, "1")
}

// MinTTL returns the least time for which a leader must let the worker of a stream be silent.
func MinTTL(stream context.Context) time.Duration {
	if len(metadata.ValueFromIncomingContext(stream, lowPriorityHeader)) > 0 {
		return lowPriorityTTL
	}
	return 0
}

// afterSilence calls f after d, unless stop is called first. It waits twice, so that a process that
// got no CPU for all that time can still read what has arrived.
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
