package language

import (
	"context"
	"errors"
	"io"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/corpus"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// This file finds the settings that the data of a new job need. It leaves their errors to loading.

// NeededRules returns the newest rules if they read some record of the splits differently from the default ones.
func NeededRules(ctx context.Context, o *Language, e *core.Env, splits []core.Split) rules.Version {
	o = core.Changed(o, func(c *Language) { c.Rules = int(rules.Default) })
	for _, s := range splits {
		if !o.HasExamples(s.Files.Path) {
			continue
		}
		err := o.examples(ctx, e, s, corpus.Markup{}, func(x *example) error {
			if x.Outdated != "" {
				return io.EOF
			}
			return nil
		})
		if errors.Is(err, io.EOF) {
			return rules.Newest
		}
	}
	return rules.Default
}

const (
	// maxSample bounds the conversations that are tokenized to choose a length.
	maxSample = 512
	// maxCutFraction of the answer tokens may be cut, so that a few outliers do not decide the memory of a job.
	maxCutFraction = 0.01
)

// NeededLength returns the length of the options' tokenizer, doubled as often as the answers of a split need it, up to limit.
// load returns that tokenizer. It is not called if all conversations are short.
func NeededLength(ctx context.Context, o *Language, e *core.Env, s core.Split, limit int, load func() ([]shard.Tokenizer, error)) (int, error) {
	length := o.Tokenizers[0].Length
	sample, longest, err := o.sample(ctx, e, s)
	if err != nil || longest <= length { // a token has at least one byte
		return length, err
	}

	loaded, err := load()
	if err != nil {
		return length, err
	}
	encoder, err := o.encoder(&shard.Manifest{Fit: shard.Fit{Tokenizers: loaded}})
	if err != nil {
		return length, err
	}
	encoder.Length = limit

	needing, all := make([]int, limit+1), 0 // the tokens of the answers that need each length
	markup := o.markup(encoder)
	for _, x := range sample {
		if ctx.Err() != nil {
			return length, ctx.Err()
		}
		for _, c := range recordsOf(encoder, markup, x) {
			start := 0
			for _, end := range corpus.AnswerEnds(c) {
				n := corpus.Learned(c.Answer[start:end])
				needing[end-1] += n
				all, start = all+n, end
			}
		}
	}

	if all == 0 { // only the limit can keep some answer of the other conversations
		return limit, nil
	}

	cut := all
	for n, tokens := range needing {
		if cut -= tokens; n < length {
			continue
		}
		if float64(cut) <= maxCutFraction*float64(all) {
			break
		}
		length = min(2*length, limit)
	}
	return length, nil
}

// recordsOf returns the records of a conversation, or none if it has an error.
func recordsOf(encoder corpus.Encoder, markup corpus.Markup, x corpus.Example) (records []tokenizer.Conversation) {
	encoder, err := encoder.With(x.Tools, x.Arguments)
	switch {
	case err != nil:
	case markup.Has(x):
		records, _, err = markup.Records(x)
	default:
		records, _, err = encoder.Records(x.Messages)
	}
	if err != nil {
		return nil
	}
	return records
}

// sample returns conversations of a split at equal distances, and the bytes of the longest.
func (o *Language) sample(ctx context.Context, e *core.Env, s core.Split) (sample []corpus.Example, longest int, err error) {
	const markup = 16 // bytes for the tokens around a message

	seen, stride := -1, 1
	err = o.examples(ctx, e, s, corpus.Markup{}, func(x *example) error {
		if x.Messages == nil || x.Unanswered {
			return nil
		}
		if seen++; seen%stride != 0 {
			return nil
		}
		if len(sample) == maxSample {
			for i := range maxSample / 2 {
				sample[i] = sample[2*i]
			}
			sample, stride = sample[:maxSample/2], 2*stride
		}
		sample = append(sample, x.Example)
		longest = max(longest, textBytes(x.Example)+markup*len(x.Messages))
		return nil
	})
	return sample, longest, err
}

func textBytes(x corpus.Example) int {
	n := len(x.Text) + len(x.Tools)
	for _, m := range x.Messages {
		n += len(m.Content) + len(m.Reasoning) + len(m.ToolCalls)
	}
	return n
}
