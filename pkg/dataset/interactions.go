package dataset

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/interactions"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The indexes in Batch.Inputs of the liked and the owned items of a user, in format interactions.
const (
	ItemsInput = interactions.ItemsInput
	OwnedInput = interactions.OwnedInput
)

// PopularItems is the Answer of the Baseline for recommendations.
const PopularItems = "the most popular items"

// FitInteractions returns the fit of data of format interactions, without the histories.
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

// withoutHistories returns the fit for a held-out set. The histories of users take megabytes, so only
// the manifest of the training set, from which the model file gets them, has them.
func withoutHistories(fit shard.Fit) shard.Fit {
	if x := fit.Interactions; x != nil {
		fit.Interactions = &shard.Interactions{MinRating: x.MinRating, Likes: x.Likes}
	}
	return fit
}

// continueInteractions refuses start weights whose items are numbered differently.
func continueInteractions(m, old *shard.Manifest, reused bool) error {
	if !reused || slices.Equal(m.Fit.Classes, old.Fit.Classes) {
		return nil
	}
	return &Error{Path: "start.weights", Msg: "a recommender cannot continue from a model of other data; train it anew on all rows, without start weights"}
}
