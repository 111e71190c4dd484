package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// A resolved job runs none of the stages that choose defaults, which is why it keeps its hash in every later release.
// The steps in this file do nothing to such a job, unless the user has added a setting that must be worked out from the
// data. For example, "--machines 8" needs a plan, and "class_weights: balanced" needs the counts of the classes.

// load reads the data of a resolved job, and builds its network.
func (r *resolver) load(ctx context.Context) (*Result, error) {
	r.given = r.spec
	r.start, _ = startmodel.Read(r.spec, r.root) // Ignore the error: it is reported later, when the weights are loaded.

	AnnounceWeights(ctx, r.spec)
	err := r.run(ctx, []stage{
		{run: (*resolver).fetchModels},
		{(*resolver).namedLength, defaults.User, "named as data.length"},
		{(*resolver).adjustable, defaults.Default, "the job leaves them open"},
	})
	if err != nil {
		return nil, err
	}
	read, err := readData(ctx, r.spec, r.root)
	if err != nil {
		return nil, err
	}

	steps := []stage{
		{(*resolver).restoreEdition, defaults.Default, "the release that resolved the job chose it"},
		{(*resolver).balance, defaults.Default, "balanced: the inverse of each class's frequency in the training set"},
		{(*resolver).sharedPrefix, defaults.Default, "the training records begin with these tokens"},
		{(*resolver).plan, defaults.Plan, "reaches the quality of the one-machine job soonest on the machines of scale"},
	}
	if len(BalancedWeights(r.spec)) > 0 {
		steps = append(steps, stage{(*resolver).meanWeights, defaults.Default, "balanced weights need it"})
	}
	if err := r.runOnData(ctx, read, steps); err != nil {
		return nil, err
	}

	// A file of the job is read in normal form, so the job must have that form now to keep its hash.
	if r.spec != r.given && defaults.Of(r.spec).Version >= defaults.Release09 {
		r.spec = Respelled(r.spec)
	}
	return r.result(ctx, read)
}

// fetchModels downloads the files of a resolved job's pretrained models, unless they are on this machine.
func (r *resolver) fetchModels(ctx context.Context) (*job.Spec, error) {
	if len(r.spec.Pretrained) == 0 || r.spec.Start.Standalone {
		return r.spec, nil
	}
	return newPinner(r.spec, r.root, r.downloads).pinAll(ctx)
}
