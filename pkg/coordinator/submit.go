package coordinator

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// admits returns an error if the limits of its user keep a job out, before its data are read.
func (c *Coordinator) admits(ctx context.Context, r *pb.SubmitRequest) error {
	user := auth.UserOf(ctx).Name
	if r.ValidateOnly || c.fsm.Admits(user, r.RequestId, math.MaxInt) == nil || calls.MayAttach(c.fsm.Clone(), user, r.AttachKey) {
		return nil
	}
	head, _ := c.intake.Read(ctx, intake.Request{Job: r}) // receive reports an error
	return c.fsm.Admits(user, r.RequestId, head.MinWorkers)
}

// fits returns an error if the job needs more memory than any worker has. Without workers, or if
// one does not know its memory, it returns nil: the scheduler lets the job wait for workers that hold it.
func (l *leader) fits(op *cluster.Submit) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var largest *pb.Hello
	for _, s := range l.sessions {
		if !s.alive(time.Now(), l.c.conf) || s.edition() < op.MinEdition || !labels.Contains(s.hello.Labels, op.Labels) {
			continue
		}
		threads := float64(float64(max(s.hello.Threads-1, 0)) * op.Cost.Memory.PerThread)
		if s.hello.MemoryBytes == 0 || op.Memory+threads <= float64(s.hello.MemoryBytes) {
			return nil
		}
		if s.hello.MemoryBytes > largest.GetMemoryBytes() {
			largest = s.hello
		}
	}
	if largest == nil {
		return nil
	}
	need, advice := op.Memory, op.MemoryAdvice+", or larger workers"
	if need <= float64(largest.MemoryBytes) {
		need, advice = need+float64(float64(largest.Threads-1)*op.Cost.Memory.PerThread), "start the workers with fewer --threads"
	}
	return fmt.Errorf("the job needs about %.1f GB of memory on each worker, but the largest has %.1f GB: %s", need/1e9, float64(largest.MemoryBytes)/1e9, advice)
}
