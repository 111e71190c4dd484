package intake

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
)

// These are the progress messages of a job that is waiting in the Queue.
const (
	awaitsSlot = "waiting for other jobs to be prepared"
	awaitsData = "waiting for another job that prepares the same data"
)

// maxPreemptions is how often the preparation of one job may be interrupted in favor of other jobs. Each interruption
// restarts the preparation, so without a limit a job might never be prepared.
const maxPreemptions = 2

var errPreempted = errors.New("a more urgent job needs the slot")

// Claim describes a job that asks the Queue for a slot in which to prepare its data.
type Claim struct {
	Owner    string
	Priority int
	// Data identifies the files that the job reads. Jobs with the same files have the same value.
	Data string
}

// Queue schedules the data preparation of submitted jobs on a limited number of slots. It is safe for concurrent use.
//
//   - A job waits while another job of at least its priority prepares the same data. It then finds the results
//     in the cache.
//   - A free slot goes to the job with the highest priority. Ties go to the owner with the fewest slots, and then
//     to the oldest job.
//   - If no slot is free, a job preempts the running job that ranks last in this order. That job must have a lower
//     priority, or the same priority and an owner with at least two slots more. No job is preempted more than
//     maxPreemptions times.
type Queue struct {
	// Slots is the number of jobs that are prepared at once. 0 means child.DefaultParallel.
	Slots int

	mu    sync.Mutex // guards turns and their fields
	turns []*turn    // oldest first
}

type turn struct {
	Claim
	start     chan struct{} // receives a value when the job may run
	stop      context.CancelCauseFunc
	running   bool
	preempted bool
	restarts  int
}

// Run waits for a free slot in the queue, and then calls the given function to prepare the job's data. If another job
// preempts that call, Run waits for a slot again and repeats the call.
func (q *Queue) Run(ctx context.Context, c Claim, prepare func(context.Context) error) error {
	t := &turn{Claim: c, start: make(chan struct{}, 1)}
	defer q.change(func() { q.turns = slices.DeleteFunc(q.turns, func(other *turn) bool { return other == t }) })

	for {
		attempt, stop := context.WithCancelCause(ctx)
		q.change(func() {
			t.stop, t.running, t.preempted = stop, false, false
			if !slices.Contains(q.turns, t) {
				q.turns = append(q.turns, t)
			}
		})

		err := q.await(ctx, t)
		if err == nil {
			err = prepare(attempt)
		}
		stop(nil)
		if err == nil || ctx.Err() != nil || !errors.Is(context.Cause(attempt), errPreempted) {
			return err
		}
	}
}

func (q *Queue) await(ctx context.Context, t *turn) error {
	for {
		select {
		case <-t.start:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second / 4):
			progress.Report(ctx, q.obstacle(t), 0, 0)
		}
	}
}

func (q *Queue) obstacle(t *turn) string {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.sharesDataLocked(t) {
		return awaitsData
	}
	return awaitsSlot
}

func (q *Queue) sharesDataLocked(t *turn) bool {
	return slices.ContainsFunc(q.turns, func(other *turn) bool { return other.running && other.Data == t.Data && other.Priority >= t.Priority })
}

// change calls f with the lock held, and then starts or preempts jobs according to the queue's scheduling rules.
func (q *Queue) change(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()

	for {
		var running, ready []*turn
		slots := map[string]int{} // the number of slots in use, by owner
		for _, t := range q.turns {
			if t.running {
				running = append(running, t)
				slots[t.Owner]++
			} else if !q.sharesDataLocked(t) {
				ready = append(ready, t)
			}
		}
		if len(ready) == 0 {
			return
		}

		byClaim := func(a, b *turn) int {
			return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(slots[a.Owner], slots[b.Owner]))
		}
		next := slices.MinFunc(ready, byClaim)
		if len(running) < cmp.Or(q.Slots, child.DefaultParallel) {
			next.running = true
			next.start <- struct{}{}
			continue
		}

		if !slices.ContainsFunc(running, func(t *turn) bool { return t.preempted }) {
			preempt(next, running, slots, byClaim)
		}
		return
	}
}

// preempt stops the lowest-ranked running job if the next waiting job outranks it. The slots map holds each owner's
// number of running jobs.
func preempt(next *turn, running []*turn, slots map[string]int, order func(a, b *turn) int) {
	running = slices.DeleteFunc(running, func(t *turn) bool { return t.restarts == maxPreemptions })
	if len(running) == 0 {
		return
	}

	slices.Reverse(running)
	last := slices.MaxFunc(running, order)
	if last.Priority < next.Priority || last.Priority == next.Priority && slots[last.Owner] > slots[next.Owner]+1 {
		last.preempted = true
		last.restarts++
		last.stop(errPreempted)
	}
}
