package resolve

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve/mixedprobe"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// int8Error returns the largest relative error that int8 products cause in any of the job's pretrained models. That is
// the error of the features for a frozen model, and the error of the gradient for any other.
func (r *resolver) int8Error(ctx context.Context, j *Fitted) (worst float64, err error) {
	for _, p := range r.spec.Pretrained {
		if p.Tie != "" {
			continue
		}
		measured, err := r.probe(ctx, p)
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		if err != nil {
			// If the weight files are damaged, prefer the error from weights.Outline, which tells the user how to fix
			// the problem.
			if _, _, damaged := weights.Outline(j.Spec, r.root, j.Plan, j.Data.Train); damaged != nil {
				return 0, r.spec.Explain(damaged)
			}
			return 0, r.spec.Explain(fieldError{p.Path, fmt.Errorf("%s: cannot test whether int8 is accurate enough for this model: %w; "+
				"set precision in the job to skip the test", p.Model, err)})
		}
		worst = max(worst, measured.Error)
	}
	return worst, nil
}

// probe measures the error that int8 products cause in one pretrained model. The result is cached by the
// checksum of the weights.
func (r *resolver) probe(ctx context.Context, p job.Pretrained) (measured mixedprobe.Result, err error) {
	decoding := r.spec.Data.Decoding
	scope := r.spec.Start.Scope.WithIndex(digest.Index(decoding.Cache))
	model := mixedprobe.Model{Files: hub.LocateAdapted(scope, r.root, p.Model, p.Base), Config: p.Config}
	model.Frozen = p.Mode == pretrained.Frozen
	tokens := r.tokenizerOf(p)
	model.Tokenizer = tokens.Loaded

	cache := datacache.Dir(decoding.Cache)
	kind := "mixed probe"
	if model.Frozen {
		kind = "feature probe"
	}
	key := func(sha256 string) string { return datacache.Key(kind, sha256, p.Config, tokens.SHA256) }
	if cache.Get(key(p.SHA256), &measured) {
		return measured, nil
	}

	if measured, err = mixedprobe.Measure(ctx, model, decoding.Threads); err != nil {
		return measured, err
	}
	if p.SHA256 != "" && measured.SHA256 != p.SHA256 {
		return measured, fmt.Errorf("the model's weight files have changed since lockstep recorded their checksum in the job; "+
			"their SHA-256 is now %s", measured.SHA256)
	}

	_ = cache.Put(key(measured.SHA256), measured) // Ignore the error: at worst, the next job measures again.
	return measured, nil
}

// tokenizerOf returns the tokenizer of the input that a pretrained model reads, or the zero value if there is none.
func (r *resolver) tokenizerOf(p job.Pretrained) shard.Tokenizer {
	for _, t := range r.data.Train.Fit.Tokenizers {
		if t.Input == p.From || p.From == "" {
			return t
		}
	}
	return shard.Tokenizer{}
}
