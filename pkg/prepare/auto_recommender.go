package prepare

import (
	"context"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// These shape the default recommender; docs/recommendations.md states the rules.
const (
	itemDim = 128
	// The stride grows by 1 for every likesPerStride liked items.
	likesPerStride = 15_000
	maxItemStride  = 10
)

// completeRecommender fills in a job of format interactions.
func (a *auto) completeRecommender(ctx context.Context) error {
	if a.Auto.TextEncoder+a.Auto.ImageEncoder != "" {
		return nn.Error{Path: "model", Msg: "a recommender reads only the ids of users and items; leave out the encoder"}
	}
	a.set("data.test", object{"fraction": testFraction})
	a.setRefit()
	if _, err := a.apply(); err != nil {
		return err
	}
	fit, err := dataset.FitInteractions(ctx, a.Data, a.root)
	if err != nil {
		return err
	}
	if a.Has("data.rating") {
		a.set("data.min_rating", fit.Interactions.MinRating)
	}
	likes := 0
	for _, n := range fit.Interactions.Likes {
		likes += int(n)
	}
	stride := min(likes/likesPerStride+1, maxItemStride)
	if a.set("data.stride", stride); a.Has("data.stride") {
		stride = a.Data.Options.(*dataset.Interactions).Stride
	}
	a.replace("model", list{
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
	a.set("loss", object{"multinomial": object{"exclude": "owned"}})
	a.set("metrics", list{"recall_at_10", "ndcg_at_10"})
	size := sizing{batch: 256, maxBatch: 2048, enoughSteps: 4000, lane: 64}
	a.setTraining(autoTraining{optimizer: object{"lr": 0.007, "weight_decay": 1}, sizing: size, steps: 600, minEpochs: 4, maxEpochs: 30}, max(likes*4/5/stride, 1))
	return nil
}
