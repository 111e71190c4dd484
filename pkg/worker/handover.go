package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// maxHandoverSilence limits how long a job offers its optimizer's state to a client that does not poll.
const maxHandoverSilence = 30 * time.Second

// maxOptimizerWait limits how long a finished model is held back because the optimizer's state finds no room.
const maxOptimizerWait = 10 * time.Minute

// optimizerStore returns the function that makes the optimizer's last state durable, or nil if this rank need not.
func (g *generation) optimizerStore() func(context.Context) error {
	if !g.assignment.StoreOptimizer || !g.speaks {
		return nil
	}

	store := g.task.saveOptimizer(slotTensors(g.replica.learner))
	var fullSince time.Time
	return func(ctx context.Context) error {
		err := store(ctx)
		if !errors.Is(err, blobstore.ErrFull) {
			fullSince = time.Time{}
			return err
		}

		fullSince = cmp.Or(fullSince, time.Now())
		if time.Since(fullSince) < maxOptimizerWait {
			return fmt.Errorf("its optimizer's state, which is given up after %.0f minutes: %w", maxOptimizerWait.Minutes(), err)
		}
		g.outbox.Note(session.Note(g.task.job, "ends without the optimizer's state: "+err.Error()))
		return nil
	}
}

// handOver offers the optimizer's state at the end of a job that is not supervised, if its client, a coordinator or
// a rank runs release 0.8, and so cannot use a stored state. The job does not depend on the client.
func (g *generation) handOver(softStop context.Context) error {
	if g.assignment.StoreOptimizer && !g.withRelease08 {
		return nil
	}

	r := g.replica
	if !g.assignment.WithOptimizer || g.assignment.Supervised || g.rank != 0 || len(r.history) == 0 {
		return nil
	}

	defer g.showTensors(r.history[len(r.history)-1].message(g.task.metrics), slotTensors(r.learner))()

	for heard := time.Now(); time.Since(heard) < maxHandoverSilence && softStop.Err() == nil; {
		g.reporter.work.advance() // the transfer has its own deadlines
		switch g.supervision.decision(softStop) {
		case clientLives:
			heard = time.Now()
		case goOn, halt:
			return nil
		}
	}
	return context.Cause(softStop)
}

// slotTensors returns the arrays that the optimizer keeps for the parameters, such as the moments of Adam.
func slotTensors(l learner) []nn.Tensor {
	inModel := map[string]bool{} // a layer may be named optimizer
	for _, t := range l.ParamTensors() {
		inModel[t.Name] = true
	}

	return slices.DeleteFunc(l.Checkpoint(), func(t nn.Tensor) bool {
		return !strings.HasPrefix(t.Name, "optimizer.") || t.F32 == nil || inModel[t.Name]
	})
}
