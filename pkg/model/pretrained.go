package model

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
)

// Pretrained names a published model for [OpenPretrained]. Its field Model is hf://owner/name[@revision], or a folder.
// Text optionally names the text columns, and Overrides holds settings such as "model.pooling=first".
type Pretrained = prepare.Use

// OpenPretrained opens a model from the Hugging Face Hub or from a local folder, as it was published. A classifier
// predicts its labels. Any other model returns an embedding in Prediction.Values. OpenPretrained ignores o.Job and
// o.Kinds. The Model must be closed.
func OpenPretrained(ctx context.Context, use Pretrained, o Options) (*Model, error) {
	if o.Precision == Int8 { // Quantize while loading, so that the original weights are never all in memory.
		use.Overrides = append(slices.Clip(use.Overrides), "precision=int8")
	}
	j, err := prepare.Published(ctx, use)
	if err != nil {
		return nil, err
	}
	return New(Parts{Name: use.Model, Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference, SHA256: j.Spec.Pretrained[0].SHA256}, o)
}
