package runner

import (
	"context"
	"encoding/json"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ScoredAnswers fetches the scores of the model's generated answers from the cluster, for a job that sets
// score_answers. It returns nil for other jobs. It also returns nil if the request fails, which is harmless because the
// model file contains the scores too.
func ScoredAnswers(ctx context.Context, c *client.Client, j *pb.Job) *heldout.Result {
	if Outcome(j) != nil || specOf(j).ScoreAnswers == 0 {
		return nil
	}
	var found model.Examination
	if d, err := c.Describe(ctx, j.GetId()); err != nil || json.Unmarshal(d.GetExamination(), &found) != nil || found.Answers == nil {
		return nil
	}
	return &heldout.Result{Answers: found.Answers}
}
