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
			return fmt.Errorf("cannot store the optimizer state (after %.0f minutes, the job ends without it): %w", maxOptimizerWait.Minutes(), err)
		}
		g.outbox.Note(session.Note(g.task.job, "the job ends without the optimizer's state, which could not be stored: "+err.Error()))
		return nil
	}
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
