package recommend

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// These constants configure the default recommender. docs/reference/tasks.md states the rules.
const (
	itemDim = 128
	// The default data.stride increases by 1 for every likesPerStride liked items in the data, up to maxItemStride.
	likesPerStride = 15_000
	maxItemStride  = 10
)

// complete chooses the model and the training settings for a recommender job with "model: auto".
func complete(ctx context.Context, a *draft.AutoJob) error {
	if a.Auto.TextEncoder+a.Auto.ImageEncoder != "" {
		return nn.Error{Path: "model", Msg: "a recommender reads only the ids of users and items; remove the text or image encoder"}
	}
	a.Set("data.test", object{"fraction": defaults.TestFraction})
	a.SetRefit()
	if _, err := a.Apply(); err != nil {
		return err
	}
	fit, err := dataset.FitInteractions(ctx, a.Data, a.Root)
	if err != nil {
		return err
	}
	if a.Has("data.rating") {
		a.Set("data.min_rating", fit.Interactions.MinRating)
	}
	likes := 0
	for _, n := range fit.Interactions.Likes {
		likes += int(n)
	}
	stride := min(likes/likesPerStride+1, maxItemStride)
	a.Set("data.stride", stride)
	if a.Has("data.stride") {
		stride = a.Data.Options.(*dataset.Interactions).Stride
	}
	a.Replace("model", list{
		object{"embedding": object{"dim": itemDim, "deviation": 0.02, "from": "items", "name": "vectors"}},
		object{"sequence_pool": object{"name": "taste"}},
		object{"embedding": object{"dim": itemDim, "tie": "vectors", "from": "recent"}},
		"sequence_pool",
		object{"scale": object{"initial": 0.3, "name": "lately"}},
		object{"add": object{"from": list{"taste", "lately"}}},
		"layer_norm",
		object{"dropout": 0.5},
		object{"dense": object{"tie": "vectors", "name": "scores"}},
	})
	a.SetWhole("loss", object{"multinomial": object{"exclude": "owned"}})
	a.Set("metrics", list{"recall_at_10", "ndcg_at_10"})
	size := draft.Sizing{Batch: 256, MaxBatch: 2048, EnoughSteps: 4000, Lane: 64}
	a.SetTraining(draft.AutoTraining{Optimizer: object{"lr": 0.007, "weight_decay": 1}, Sizing: size, Steps: 600, MinEpochs: 4, MaxEpochs: 30}, max(likes*4/5/stride, 1))
	return nil
}
