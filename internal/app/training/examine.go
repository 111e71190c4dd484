package training

import (
	"context"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Up to these sizes, loading a model and its data again takes a fraction of a second.
const quickParameters, quickDataBytes = 4 << 20, 16 << 20

// examinesLater reports whether the command would wait for an examination that the web UI can make from a model file.
func (t *Training) examinesLater(ctx context.Context, spec *job.Spec, root string, j *pb.Job, model string) bool {
	if !t.ExamineLater || t.Example || remote.Is(model) || spec.ScoreAnswers > 0 { // the workers have the scores
		return false
	}

	files, err := jobfile.LocalFiles(ctx, spec, root)
	if err != nil || spec.Data.Name != "" || slices.ContainsFunc(files.Paths(), t.isOut) { // the model has replaced the one it started from
		return false
	}
	return j.GetParameters() > quickParameters || !files.Within(quickDataBytes)
}

func (t *Training) isOut(path string) bool {
	out, _ := os.Stat(t.Out) // SameFile is false after an error
	other, _ := os.Stat(path)
	return digest.SameFile(out, other)
}
