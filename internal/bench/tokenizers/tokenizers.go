// Package tokenizers downloads the tokenizers that benchmarks use to generate texts. It fetches only the tokenizer's
// files, a few megabytes, and never the model's weights. The files are kept in the Hugging Face cache, whose location
// the usual environment variables select.
package tokenizers

import (
	"context"
	"os"

	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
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
