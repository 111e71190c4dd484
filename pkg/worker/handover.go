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

// maxHandoverSilence is how long a finished job keeps offering its optimizer state after the client's last poll.
const maxHandoverSilence = 30 * time.Second

// maxOptimizerWait is how long the completion of a job is delayed while the coordinators have no disk space for its
// optimizer state. After that, the job ends without the optimizer state.
const maxOptimizerWait = 10 * time.Minute

// optimizerStore returns a function that uploads the final optimizer state to the coordinators. It returns nil if the
// job does not store that state, or if another rank uploads it.
func (g *generation) optimizerStore() func(context.Context) error {
	if !g.assignment.StoreOptimizer || !g.reportsProgress {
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

// handOver lets the client download the optimizer state directly from rank 0 at the end of the job. This is a fallback
// for clients of release 0.8, which cannot get that state from the coordinators. If the client does not respond, the
// job finishes anyway.
//
// A job that pauses for its client after every epoch skips this, because it already offers the optimizer state during
// each pause.
func (g *generation) handOver(softStop context.Context) error {
	if g.assignment.StoreOptimizer {
		return nil
	}

	r := g.replica
	if !g.assignment.WithOptimizer || g.assignment.Supervised || g.rank != 0 || len(r.history) == 0 {
		return nil
	}

	defer g.showTensors(r.history[len(r.history)-1].message(g.task.metrics), slotTensors(r.learner))()

	for heard := time.Now(); time.Since(heard) < maxHandoverSilence && softStop.Err() == nil; {
		g.reporter.work.advance() // Report progress to the watchdog, because the client's download has its own deadlines.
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
	// Exclude the model's own tensors explicitly, because a layer may itself be named "optimizer".
	inModel := map[string]bool{}
	for _, t := range l.ParamTensors() {
		inModel[t.Name] = true
	}

	return slices.DeleteFunc(l.Checkpoint(), func(t nn.Tensor) bool {
		return !strings.HasPrefix(t.Name, "optimizer.") || t.F32 == nil || inModel[t.Name]
	})
}
