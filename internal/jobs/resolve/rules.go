package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// dataRules sets data.rules, the version of the parsing rules, to the oldest version that reads the job's data like the
// newest. It omits the field if the job would get those rules anyway. The stage runs twice: before any data are read,
// and again when the job has inherited from its start model and has its final data format.
func (r *resolver) dataRules(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	// A job that continues a model keeps its rules, because the model's weights were trained on data parsed by them.
	if d.Start.Weights != "" || d.Data.Rules() == 0 || d.Has("data.rules") || !d.MayUseNewFields() {
		return r.spec, nil
	}

	if needed := dataset.NeededRules(ctx, d.Data, r.root); needed != d.Data.Rules() {
		d.Set("data.rules", needed)
	}
	return d.Apply()
}
