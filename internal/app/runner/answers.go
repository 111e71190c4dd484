package runner

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/heldout"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// AnswerLines shows the scores of generated answers, which may be nil.
func AnswerLines(a *heldout.Answers) (lines []string) {
	if a == nil {
		return nil
	}
	row := func(name, start, model string) {
		if a.Scores[0].Start != nil {
			model = fmt.Sprintf("%-16s %s", start, model)
		}
		lines = append(lines, fmt.Sprintf("%-22s %s", name, model))
	}
	row(display.Plural(a.Answers, "answer"), "start", "model")
	for _, s := range a.Scores {
		text := func(value *float64) string {
			if value == nil {
				return ""
			} else if s.Of == 0 {
				return fmt.Sprintf("%.1f", *value)
			}
			return fmt.Sprintf("%.0f of %d", *value, s.Of)
		}
		row(s.Name, text(s.Start), text(&s.Model))
	}
	for _, c := range a.Changed {
		lines = append(lines, "changed: "+quoted(c.Prompt), "  expected "+quoted(c.Expected), "  start    "+quoted(c.Start), "  model    "+quoted(c.Model))
	}
	return lines
}

// quoted returns a text on one line, in backquotes if that spares escapes.
func quoted(text string) string { return fmt.Sprintf("%#q", text) }

// ScoredAnswers asks the cluster for the scores of a job with score_answers. It returns nil for other jobs, and
// if there is no answer: the model file has the scores too.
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
