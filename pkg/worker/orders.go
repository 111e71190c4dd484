package worker

import (
	"context"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/session"
)

// run carries out the leader's orders until ctx is done. While the worker has a job, run owns the goroutine that trains
// the job and the one that saves its checkpoints.
func (a *agent) run(ctx context.Context) error {
	defer a.release()
	var queue []session.Order
	for {
		// Carry out the queued orders in sequence, until one has to wait for the current step to finish.
		var stepEnded <-chan struct{}
		for ; len(queue) > 0; queue = queue[1:] {
			stepEnded = a.finishStep(queue)
			if stepEnded != nil {
				break
			}

			if !queue[0].Release.GetSave() {
				a.obey(ctx, queue[0])
				continue
			}
			stop := a.receiveWhileSaving(queue)
			a.obey(ctx, queue[0])
			queue = stop()
		}
		select {
		case <-ctx.Done():
			a.leave()
			return ctx.Err()
		case o := <-a.orders:
			queue = append(queue, o)
		case <-stepEnded:
		}
	}
}

// receiveWhileSaving appends the leader's orders to the queue in the background. The returned function stops that, and
// returns the longer queue.
//
// The workers of a cancelled job count as free while they still save its checkpoint, which can take minutes. If one of
// them is assigned to another job meanwhile, it must report that it is on its way. Otherwise the leader would conclude
// that the other job has stalled, and restart its ring.
func (a *agent) receiveWhileSaving(queue []session.Order) (stop func() []session.Order) {
	saved, result := make(chan struct{}), make(chan []session.Order)
	go func() {
		for {
			for _, o := range queue {
				if o.Assignment != nil {
					a.reporter.expect(o.Assignment.JobId)
				}
			}
			select {
			case o := <-a.orders:
				queue = append(queue, o)
			case <-saved:
				result <- queue
				return
			}
		}
	}()
	return func() []session.Order {
		close(saved)
		return <-result
	}
}

// finishStep decides whether the first order in the queue should wait for the current training step. If so, it asks
// training to stop after that step, and returns a channel that is closed once training has stopped.
//
// It returns nil if the order does not end any running training, or if any queued order requires training to stop
// immediately.
func (a *agent) finishStep(queue []session.Order) <-chan struct{} {
	j := a.job
	if j == nil || !j.endedBy(queue[0]) {
		return nil
	}
	select {
	case <-j.ended:
		return nil
	default:
	}
	for _, o := range queue {
		if j.endedBy(o) && !o.Assignment.GetOrderly() && !o.Release.GetOrderly() {
			return nil
		}
		if o.Assignment != nil {
			a.reporter.expect(o.Assignment.JobId)
		}
	}
	j.leave(errSuperseded)
	return j.ended
}

// endedBy reports whether order o ends the current training run (generation) of job j, by assigning a newer generation
// or by releasing the worker.
func (j *assigned) endedBy(o session.Order) bool {
	if o.Assignment != nil {
		return o.Assignment.JobId == j.id && o.Assignment.Generation > j.generation
	}
	return o.Release.GetJobId() == j.id && o.Release.Generation >= j.generation && !o.Release.HandOver
}

// obey carries out one order from the leader. The watchdog monitors this work for hangs too, because a worker that hung
// here would never join its next ring, and the other workers would wait for it forever.
func (a *agent) obey(ctx context.Context, o session.Order) {
	a.reporter.work.resume()
	defer a.reporter.work.pause()
	switch {
	case o.Assignment != nil:
		a.assign(ctx, o.Assignment)
	case o.Release.GetHandOver():
		a.upload(o.Release)
		return
	case a.job != nil && a.job.endedBy(o):
		if o.Release.Save {
			a.suspend(ctx, a.job, o.Release.Ended)
		}
		a.log.Info("released", zap.String("job", a.job.id), zap.String("reason", o.Release.Reason))
		a.release()
	}
	if o.Release.GetSave() {
		a.vacated(o.Release)
	}
	if o.Release.GetDeleted() {
		a.remove(o.Release.JobId)
	} else if o.Release != nil {
		a.released(o.Release)
	}
}
