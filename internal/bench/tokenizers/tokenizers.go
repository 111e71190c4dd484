// Package tokenizers downloads the tokenizers with which benchmarks generate texts.
// Only the files of the tokenizer are fetched, a few megabytes, and never the weights of its model.
// They stay in the cache of the Hub, which the usual environment variables select.
package tokenizers

import (
	"context"
	"os"

	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Load returns the tokenizer of a model on the Hugging Face Hub, named OWNER/NAME.
func Load(ctx context.Context, model string) (*tokenizer.Tokenizer, error) {
	ref, err := hub.ParseRef(hub.Scheme + model)
	if err != nil {
		return nil, err
	}
	client, err := hub.New(hub.ConfigFromEnv(os.Getenv))
	if err != nil {
		return nil, err
	}
	snapshot, err := client.Resolve(ctx, ref)
	if err != nil {
		return nil, err
	}
	return tokenizer.Load(snapshot.FS(ctx))
}
