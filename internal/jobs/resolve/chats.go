package resolve

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// maxChatLength is the upper limit for the default length of a conversation, in tokens. Memory grows with the longest
// record, and the time of attention grows with its square. For LoRA on SmolLM2-135M, `lockstep validate` estimates that
// a token costs 2.1 times as much at length 4,096 as at 1,024, and 3.1 times as much at 8,192.
const maxChatLength = 4096

// pinnedLength is the path of the job field that holds the effective token limit. The user's data.length is copied into
// it when the settings of a pretrained model are written into the job.
const pinnedLength = "data.tokenizers[0].length"

// chats sets the version of the parsing rules (data.rules) and the token limit (data.length) that the conversations of
// a language model job need. A job that continues a trained model keeps that model's limit.
func (r *resolver) chats(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	data, ok := d.Data.Options.(*dataset.Language)
	if !ok || len(data.Tokenizers) != 1 {
		return r.spec, nil
	}

	var maxRules, maxLength int
	if !d.Has("data.rules") && d.MayUseNewFields() {
		maxRules = int(rules.Newest)
	}
	isUsual := !d.Has("data.length") && data.Tokenizers[0].Length == finetune.RecordLength
	if isUsual && d.Start.Weights == "" {
		maxLength = min(data.Context, maxChatLength)
	}

	version, length := dataset.NeededByChats(ctx, d.Data, r.root, maxRules, maxLength)
	if version != d.Data.Rules() {
		d.Set("data.rules", version)
	}

	if !d.Has("data.length") && length != data.Tokenizers[0].Length {
		d.Replace("data.length", length)
		d.Replace(pinnedLength, length)
	}
	return d.Apply()
}

// namedLength applies a data.length that the user added after the job's tokenizer was fixed, as our warnings advise.
// A job that release 0.8 or older has resolved may state a length that never had an effect, so it only gets a note.
func (r *resolver) namedLength(context.Context) (*job.Spec, error) {
	d := r.draft()
	data, ok := d.Data.Options.(*dataset.Language)
	if !ok || len(data.Tokenizers) != 1 || !d.Has("data.length") {
		return r.spec, nil
	}

	length, _ := d.Value("data.length").(int64)
	switch {
	case int(length) == data.Tokenizers[0].Length:
	case ignoresLength(d.Spec):
		d.Note("data.length has no effect, because this job was resolved by a version that fixes the length in another field; use " + remedy.Set(pinnedLength, length))
	case data.Context > 0 && int(length) > data.Context:
		return nil, d.Explain(nn.Error{Path: "data.length", Msg: fmt.Sprintf("is %d, but the model reads at most %d tokens; lower it", length, data.Context)})
	default:
		d.Note(fmt.Sprintf("data.length takes precedence, so %s changes from %d to %d", pinnedLength, data.Tokenizers[0].Length, length))
		d.Replace(pinnedLength, length)
	}
	return d.Apply()
}

func ignoresLength(spec *job.Spec) bool {
	mark := defaults.Of(spec).Mark
	return mark.Resolved && mark.Version < defaults.Release09
}

// withPinnedLength extends the warnings that advise changing data.length, so that they also mention the tokenizer's own
// length field (pinnedLength). It does so for a fully configured job of a version before 0.9, in which data.length has
// no effect.
func withPinnedLength(given *job.Spec, warnings []dataset.Warning) []dataset.Warning {
	if _, ok := given.Data.Options.(*dataset.Language); !ok || !ignoresLength(given) {
		return warnings
	}

	warnings = slices.Clone(warnings)
	for i, w := range warnings {
		if w.Field == "data.length" {
			warnings[i].Message += "; in a resolved job of this version, the field is " + pinnedLength
		}
	}
	return warnings
}

// withReadingSettings adds the settings that a job needs to read its conversations or its image labels. The job's
// pretrained models must already be pinned to exact versions. Jobs with other data formats are returned unchanged.
func withReadingSettings(ctx context.Context, spec *job.Spec, root string) (*job.Spec, error) {
	if spec.Data.Format != "language" && spec.Data.Format != "images" {
		return spec, nil
	}

	r := newResolver(spec, root)
	stages := []stage{{run: (*resolver).namedLength}}
	if !defaults.Of(spec).Resolved {
		stages = append(stages, []stage{{run: (*resolver).dataRules}, {run: (*resolver).chats}, {run: (*resolver).labels}, {run: (*resolver).masks}}...)
	}
	err := r.run(ctx, stages)
	return r.spec, err
}
