package language

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file chooses data.rules and data.length for a new job, in a single pass over its data. It ignores errors in the
// data, which are reported later, when the data are loaded.

// Needs holds the values of the job fields data.rules and data.length that a dataset requires.
type Needs struct{ Rules, Length int }

const (
	// maxSample is the maximum number of records that are tokenized to choose a length.
	maxSample = 512
	// maxCutFraction is the fraction of answer tokens that the chosen length may drop. It keeps a few very long
	// conversations from determining the job's memory use.
	maxCutFraction = 0.01
)

// Needed returns the version of data.rules and the record length that the splits need. It starts from the job's current
// settings, and may raise each of them up to the given limit. Only the first split determines the length.
//
// The function load returns the model's tokenizer. Needed calls it at most once, and only if a conversation is long or
// may contain the chat template's markup.
func Needed(ctx context.Context, o *Language, e *core.Env, splits []core.Split, limit Needs, load func() ([]shard.Tokenizer, error)) (Needs, error) {
	needs := Needs{cmp.Or(o.Rules, int(rules.Default)), o.Tokenizers[0].Length}
	load = sync.OnceValues(load)
	var markupErr error
	markup := sync.OnceValue(func() chatMarkup {
		var encoder exampleEncoder
		encoder, markupErr = o.loadEncoder(load)
		if markupErr != nil {
			return chatMarkup{}
		}
		return o.markup(encoder)
	})

	var drawn sample
	var seen []source
	for i, s := range splits {
		var into *sample
		if i == 0 && needs.Length < limit.Length {
			into = &drawn
		}
		var newest rules.Version // It stays 0 if this split cannot raise the version.
		if needs.Rules < limit.Rules && limit.Rules >= int(rules.ForeignChats) && !slices.Contains(seen, sourceOf(s)) {
			newest = rules.Version(limit.Rules)
		}
		seen = append(seen, sourceOf(s))

		if (newest != 0 || into != nil) && o.HasExamples(s.Files.Path) {
			needs.Rules = max(needs.Rules, int(o.survey(ctx, e, s, newest, markup, into)))
		}
	}

	o = core.Changed(o, func(c *Language) { c.Rules = needs.Rules })
	length, err := o.neededLength(ctx, drawn.conversations(o.keys(splits[0])), limit.Length, load)
	needs.Length = length
	return needs, cmp.Or(markupErr, err, ctx.Err())
}

func (o *Language) loadEncoder(load func() ([]shard.Tokenizer, error)) (exampleEncoder, error) {
	loaded, err := load()
	if err != nil {
		return exampleEncoder{}, err
	}
	return o.encoder(&shard.Manifest{Fit: shard.Fit{Tokenizers: loaded}})
}

// survey scans the records of a split, for one or both of two purposes. If the last argument is not nil, survey
// collects a sample of the records in it.
//
// If limit is not 0, survey also parses the records, and returns the oldest version of data.rules, up to limit, that
// reads them as they are meant. While it parses, it gives up at the first record that is invalid under both the job's
// rules and the version limit.
func (o *Language) survey(ctx context.Context, e *core.Env, s core.Split, limit rules.Version, markup func() chatMarkup, into *sample) (needed rules.Version) {
	queue := offload.NewQueue(ctx, e.Threads)
	defer queue.Close()
	n, keys := int64(-1), o.keys(s)
	keys.Rules = limit
	need := func(version rules.Version) {
		if version <= limit {
			needed = max(needed, version)
		}
	}

	var shared sharedSettings
	findsShared := s.Fitted && limit.ToleratesStrayChats()
	_ = o.splitRecords(ctx, e, s, func(_ *datafile.File, record []byte, at place) error {
		n++
		switch {
		case n < s.Files.Skip:
			return nil
		case s.Files.Take > 0 && n-s.Files.Skip >= s.Files.Take, needed == limit && into == nil:
			return io.EOF
		case into != nil:
			into.offer(n, record)
		}
		if needed == limit {
			return nil
		}

		var x parsedRecord
		var err, underOwnRules error
		own := bytes.Clone(record)
		work := &offload.Local{TextBytes: len(own), Run: func() {
			if x.example, err = keys.Parse(own); err != nil {
				_, underOwnRules = o.keys(s).Parse(own)
			}
		}}
		return queue.Add(func([]offload.Result) error {
			if err != nil {
				return underOwnRules
			}
			var m chatMarkup
			if x.MayQuoteMarkup() || findsShared && x.MayBeFormatted() {
				m = markup()
				m.Revise(&x.example)
				x.formatted = m.Has(x.example)
			}

			if x.Revised || x.Novel || at.unusual {
				need(rules.ForeignChats)
			}
			if x.Padded || x.LooseRole {
				need(rules.CleanedChats)
			}
			if findsShared && x.isAnsweredChat() {
				shared.add(&x, m)
			}
			return nil
		}, offload.Item{Local: work})
	})
	_ = queue.Flush()
	if shared.hasStrays() {
		need(rules.CleanedChats)
	}
	return needed
}

// sample is a deterministic pseudo-random sample of records. It keeps the maxSample records whose record numbers have
// the smallest hashes, sorted by hash. Unlike taking every nth record, this cannot coincide with a periodic pattern in
// the data.
type sample []sampled

type sampled struct {
	hash   uint64
	record []byte
}

func (s *sample) offer(number int64, record []byte) {
	hash := rand.NewPCG(uint64(number), uint64(number)).Uint64()
	at, _ := slices.BinarySearchFunc(*s, hash, func(x sampled, hash uint64) int { return cmp.Compare(x.hash, hash) })
	if at < maxSample {
		*s = slices.Insert((*s)[:min(len(*s), maxSample-1)], at, sampled{hash, bytes.Clone(record)})
	}
}

// conversations parses the sampled records, and returns those that are conversations with an answer.
func (s sample) conversations(keys fieldKeys) (all []example) {
	for _, drawn := range s {
		if x, err := keys.Parse(drawn.record); err == nil && x.Messages != nil && !x.Unanswered {
			all = append(all, x)
		}
	}
	return all
}

// neededLength chooses the maximum record length for a sample of conversations. It starts from the length in
// o.Tokenizers, and doubles it until at most maxCutFraction of the answer tokens are dropped. The result never exceeds
// limit.
func (o *Language) neededLength(ctx context.Context, chats []example, limit int, load func() ([]shard.Tokenizer, error)) (int, error) {
	const markupBytes = 16 // This is the allowance for the template's tokens around each message.

	length := o.Tokenizers[0].Length
	// A token covers at least one byte, so the size in bytes bounds the token count without loading the tokenizer.
	mayBeCut := func(x example) bool { return textBytes(x)+markupBytes*len(x.Messages) > length }
	if !slices.ContainsFunc(chats, mayBeCut) {
		return length, nil
	}

	encoder, err := o.loadEncoder(load)
	if err != nil {
		return length, err
	}
	encoder.Length = limit

	// needing[n] is the number of answer tokens that need a record length of exactly n. all is the total number of
	// answer tokens.
	needing, all := make([]int, limit+1), 0
	markup := o.markup(encoder)
	for _, x := range chats {
		if ctx.Err() != nil {
			return length, ctx.Err()
		}
		for _, c := range recordsOf(encoder, markup, x) {
			start := 0
			for _, end := range answerEnds(c) {
				n := countLearned(c.Answer[start:end])
				needing[end-1] += n
				all, start = all+n, end
			}
		}
	}

	// No sampled answer fits, even at the largest allowed length. Use that length, which gives the conversations
	// outside the sample the best chance to fit.
	if all == 0 {
		return limit, nil
	}

	cut := all
	for n, tokens := range needing {
		cut -= tokens
		if n < length {
			continue
		}
		if float64(cut) <= maxCutFraction*float64(all) {
			break
		}
		length = min(2*length, limit)
	}
	return length, nil
}

// recordsOf encodes a conversation as records. It returns nil if encoding fails.
func recordsOf(encoder exampleEncoder, markup chatMarkup, x example) (records []tokenizer.Conversation) {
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

func textBytes(x example) int {
	n := len(x.Text) + len(x.Tools)
	for _, m := range x.Messages {
		n += len(m.Content) + len(m.Reasoning) + len(m.ToolCalls)
	}
	return n
}
