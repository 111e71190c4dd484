package training

import (
	"context"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// These are limits on a model's number of parameters and on the size of its data in bytes. Within them, reloading the
// model and its data to analyze its predictions takes only a fraction of a second.
const quickParameters, quickDataBytes = 4 << 20, 16 << 20

// examinesLater reports whether to postpone the analysis of the model's predictions until the run is opened in the web
// UI. That is done if the analysis would keep the command waiting, and can be made later from the local model file and
// data.
func (t *Training) examinesLater(ctx context.Context, spec *job.Spec, root string, j *pb.Job, model string) bool {
	// With score_answers, the analysis must come from the workers, which have computed the scores.
	if !t.ExamineLater || t.Example || remote.Is(model) || spec.ScoreAnswers > 0 {
		return false
	}

	files, err := prepare.LocalFiles(ctx, spec, root)
	// The job cannot be reloaded later if its files are not all local, or if the new model has overwritten its initial
	// weights.
	if err != nil || spec.Data.Name != "" || slices.ContainsFunc(files.Paths(), t.isOut) {
		return false
	}
	return j.GetParameters() > quickParameters || !files.Within(quickDataBytes)
}

func (t *Training) isOut(path string) bool {
	out, _ := os.Stat(t.Out) // Ignore the errors: SameFile returns false for a nil FileInfo.
	other, _ := os.Stat(path)
	return digest.SameFile(out, other)
}
