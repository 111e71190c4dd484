package resolve

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// maxChatLength bounds the default length. Memory grows with the longest record, and the time of attention with its square.
const maxChatLength = 4096

// pinnedLength is where pinning has written data.length.
const pinnedLength = "data.tokenizers[0].length"

// chatLength raises the usual length of a language model's records if the training conversations need more.
// A job that continues a model keeps the length of that.
func (r *resolver) chatLength(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	data, ok := d.Data.Options.(*dataset.Language)
	if !ok || len(data.Tokenizers) != 1 {
		return r.spec, nil
	}
	if d.Has("data.length") {
		return namedLength(d, data)
	}
	if data.Tokenizers[0].Length != finetune.RecordLength || d.Start.Weights != "" || defaults.Of(r.spec).Resolved || !d.Defaults().MeasuresChats {
		return r.spec, nil
	}

	if length := dataset.NeededLength(ctx, d.Data, r.root, min(data.Context, maxChatLength)); length > finetune.RecordLength {
		d.Replace("data.length", length)
		d.Replace(pinnedLength, length)
	}
	return d.Apply()
}

// namedLength applies a data.length that was added to a pinned job, as warnings advise it. Earlier versions ignore it.
func namedLength(d *draft.Draft, data *dataset.Language) (*job.Spec, error) {
	length, _ := d.Value("data.length").(int64)
	switch {
	case int(length) == data.Tokenizers[0].Length:
	case !d.Defaults().MeasuresChats:
		d.Note("data.length has no effect on a resolved job of this version; use " + remedy.Set(pinnedLength, length))
	case data.Context > 0 && int(length) > data.Context:
		return nil, d.Explain(nn.Error{Path: "data.length", Msg: fmt.Sprintf("is %d, but the model reads at most %d tokens; lower it", length, data.Context)})
	default:
		d.Replace(pinnedLength, length)
	}
	return d.Apply()
}

// withChatSettings returns a pinned job with the settings that its conversations need. Other jobs stay as they are.
func withChatSettings(ctx context.Context, spec *job.Spec, root string) (*job.Spec, error) {
	if _, ok := spec.Data.Options.(*dataset.Language); !ok {
		return spec, nil
	}

	r := newResolver(spec, root)
	err := r.run(ctx, []stage{{run: (*resolver).dataRules}, {run: (*resolver).chatLength}})
	return r.spec, err
}
