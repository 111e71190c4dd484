package recommend

import (
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/domain/ranking"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// MaxItems is the largest number of recommended items in a prediction.
const MaxItems = 100

// describe sets Output.Recommends for an output that scores items.
func describe(o *answer.Output, of nn.ModelOutput) {
	if of.BaseLoss == "multinomial" {
		o.Recommends, o.Size = true, 0
	}
}

func decoder(m task.Model) (task.Decode, error) {
	if !m.Outputs()[0].Recommends {
		return nil, nil
	}
	return func(_ context.Context, net task.Network, b *task.Batch) error {
		return net.Run(b.Rows, func(e *nn.Executor) error {
			y, err := e.Predict(b.Data, b.Rows)
			for i, width := 0, len(y)/b.Rows; err == nil && i < len(b.Answers); i++ {
				if a := &b.Answers[i]; a.Err == nil {
					recommend(&m.Data().Fit, &a.Prediction, y[a.Row*width:][:width], b.Data, a.Row)
				}
			}
			return err
		})
	}, nil
}

// recommend fills in a prediction's items for one row of a batch, given the scores y of all items. Items that the user
// already has are excluded. A user who has not liked any item gets the most popular items.
func recommend(fit *shard.Fit, p *answer.Prediction, y []float32, b *nn.Batch, row int) {
	input := func(i int) []int32 { return b.Inputs[i].I32[b.Inputs[i].Offsets[row]:b.Inputs[i].Offsets[row+1]] }
	scores, never := slices.Clone(y), float32(math.Inf(-1))
	p.Popular = len(input(dataset.ItemsInput)) == 0
	if p.Popular {
		for i, likes := range fit.Interactions.Likes {
			scores[i] = float32(math.Log(float64(likes)))
		}
	}
	for _, item := range input(dataset.OwnedInput) {
		scores[item] = never
	}
	top, sum := ranking.Top(make([]int32, MaxItems), scores), 0.0
	for _, s := range scores {
		sum += math.Exp(float64(s - scores[top[0]]))
	}
	p.Items = []answer.Class{}
	for _, item := range top {
		if scores[item] != never {
			p.Items = append(p.Items, answer.Class{Name: fit.Classes[item], Probability: math.Exp(float64(scores[item]-scores[top[0]])) / sum})
		}
	}
}
