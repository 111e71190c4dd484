package dataset

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/interactions"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// In format interactions, ItemsInput is the index in Batch.Inputs of the items that a user likes, and OwnedInput is the
// index of the items that the user already has.
const (
	ItemsInput = interactions.ItemsInput
	OwnedInput = interactions.OwnedInput
)

// PopularItems is the Answer of the Baseline for recommendations.
const PopularItems = "the most popular items"

// FitInteractions fits the preprocessing for data of format interactions, and returns it without the users' histories.
func FitInteractions(ctx context.Context, spec Spec, root string) (*shard.Fit, error) {
	if err := spec.Local(); err != nil {
		return nil, core.Public(err)
	}
	return remember(ctx, spec, root, "interactions", func() (*shard.Fit, error) {
		train, _, _ := spec.splits()
		m := &shard.Manifest{Split: shard.Train}
		t, err := spec.Options.Reader().Fit(ctx, spec.env(root), train, m)
		if err != nil {
			return nil, core.Public(err)
		}
		return new(withoutHistories(m.Fit)), t.Close()
	})
}

// withoutHistories returns a copy of the fitted preprocessing without the users' interaction histories, for use in the
// manifest of a held-out split. The histories take megabytes, so only the training manifest has them. The model file
// gets them from there.
func withoutHistories(fit shard.Fit) shard.Fit {
	if x := fit.Interactions; x != nil {
		fit.Interactions = &shard.Interactions{MinRating: x.MinRating, Likes: x.Likes}
	}
	return fit
}

// continueInteractions returns an error if a recommender would reuse weights from a model that numbers its items
// differently.
func continueInteractions(m, old *shard.Manifest, reused bool) error {
	if !reused || slices.Equal(m.Fit.Classes, old.Fit.Classes) {
		return nil
	}
	return &Error{Path: "start.weights", Msg: "a recommender cannot continue from a model that was trained on other data; remove start.weights, and train from scratch on all rows"}
}
