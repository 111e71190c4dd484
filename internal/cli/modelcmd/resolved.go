package modelcmd

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/history/provenance"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// asTrained fills in a job file's unspecified settings with the values that were used when a model was trained.
// Applying today's defaults instead could produce a different network, different columns or a different split. p is nil
// if the model does not record its training.
func asTrained(f jobfile.File, p *model.Provenance) *jobfile.File {
	// If decoding fails, the file is returned unchanged, and the caller gets the error when it reads the file.
	given, _, err := f.Decode()
	if err != nil || defaults.Of(given).Resolved {
		return &f
	}

	hasOwnLayers := given.Auto == nil && len(given.Pretrained) == 0
	if p != nil {
		trained, ok := provenance.Resolve(f.Reader, p, given)
		// Keep the recorded spelling of the layers unless the file has other ones.
		if ok && hasOwnLayers && slices.ContainsFunc(resolve.ChangedFields(trained, given), isNetwork) {
			trained, err = trained.With(given.Copy("model"), given.Copy("recipe"))
		}
		if ok && err == nil {
			f.Content, f.Overrides = trained.Text(), nil
			return &f
		}
	}

	// Nothing records the defaults of the training, so take the job as it stands.
	if hasOwnLayers && given.Scale == nil {
		f.Overrides = append(slices.Clip(f.Overrides), "resolved=true")
	}
	return &f
}

func isNetwork(field string) bool { return field == "model" || field == "recipe" }
