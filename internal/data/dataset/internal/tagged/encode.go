package tagged

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/text"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/entity"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// sentenceEncoder encodes sentences with the tokenizer and the classes of a manifest.
type sentenceEncoder struct {
	m         *shard.Manifest
	tokenizer *shard.Tokenizer
	names     []string // names holds the name of each class.
	classes   encoder.Categories
	spans     []entity.Tag // spans holds each class as a parsed entity tag. It is nil unless the tags mark entities.
}

func newEncoder(m *shard.Manifest) *sentenceEncoder {
	names := m.Fit.Target[0].Categories
	return &sentenceEncoder{m, m.Fit.TokenizerOf(Input), names, encoder.NewCategories(names), entity.Parse(names)}
}

// encode tokenizes a sentence and splits it into windows. It also returns the class of each word, which is -1 for a
// word without a tag.
func (c *sentenceEncoder) encode(in sentence) (*core.Sentence, []int32, error) {
	s := locate(in)
	words, classes := make([]string, len(s.Words)), slices.Repeat([]int32{-1}, len(s.Words))
	for i, w := range s.Words {
		words[i] = w.Text
	}
	for i, tag := range in.Tags {
		if tag == untagged {
			continue
		}
		class, ok := c.classes.Find(tag)
		if !ok {
			return nil, nil, fmt.Errorf("the tag %q is unknown to the model, whose tags are %s; correct it, or list all tags in data.tags before training", wording.Clip(tag), wording.ClipList(c.names))
		}
		classes[i], s.Words[i].Tag = class, c.names[class]
	}
	ids, origins := c.tokenizer.Loaded.EncodeWords(words)
	if err := c.tokenizer.CheckEmbeddings(ids); err != nil {
		return nil, nil, err
	}
	s.Windows = windows(ids, origins, c.tokenizer.Length, func(i int) bool {
		return c.spans != nil && min(classes[i-1], classes[i]) >= 0 && c.spans[classes[i]].Continues(c.spans[classes[i-1]])
	})
	return s, classes, nil
}

// locate returns a sentence with both its text and its words, including each word's character offsets. If the input is
// a list of words, the text is those words joined by spaces. If the input is a text, it is split into words.
//
// Texts are split by BERT's rules, whatever the model's tokenizer, because tagged training data also treat each
// punctuation mark as a word. With BERT's tokenizers, the predicted entities therefore equal those of the transformers
// pipeline with aggregation_strategy="first".
func locate(in sentence) *core.Sentence {
	s, spans := &core.Sentence{Text: in.Text}, tokenizer.SplitWords(in.Text)
	if in.Words != nil {
		s.Text = strings.Join(in.Words, " ")
		at := 0
		for _, w := range in.Words {
			spans, at = append(spans, tokenizer.Span{Start: at, End: at + len(w)}), at+len(w)+1
		}
	}
	done, characters := 0, 0
	for _, span := range spans {
		w := core.Word{Text: s.Text[span.Start:span.End], Start: characters + utf8.RuneCountInString(s.Text[done:span.Start])}
		w.End = w.Start + utf8.RuneCountInString(w.Text)
		s.Words, done, characters = append(s.Words, w), span.End, w.End
	}
	return s
}

// columns encodes a window in its stored form: the token IDs and, for labeled data, the classes and the loss mask.
func (c *sentenceEncoder) columns(w core.Window, classes []int32) [][]byte {
	var ids, tags, mask []byte
	for i, id := range w.Tokens {
		class, counts := int32(0), byte(0)
		if at := w.Words[i]; at >= 0 && classes[at] >= 0 {
			class, counts = classes[at], 1
		}
		ids, tags, mask = text.AppendToken(ids, c.m.Planes[0].Type.Size(), id), text.AppendToken(tags, 2, class), append(mask, counts)
	}
	return [][]byte{ids, tags, mask}[:len(c.m.Planes)]
}

// record encodes a sentence as a single record, for streaming. The record's data are the sentence's first window, and
// its Sentence field holds all windows.
func (c *sentenceEncoder) record(in sentence) (core.Record, error) {
	s, classes, err := c.encode(in)
	if err != nil {
		return core.Record{}, err
	}
	var first core.Window
	if len(s.Windows) > 0 {
		first = s.Windows[0]
	}
	r := core.NewRecord(c.columns(first, classes)...)
	r.Sentence = s
	return r, nil
}

func (o *Tagged) each(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	c := newEncoder(m)
	return o.read(ctx, e, s, func(in *row) error {
		var r core.Record
		if in.err == nil {
			r, in.err = c.record(in.sentence)
		}
		r.ID = in.table.ID()
		r.Number, r.Line, r.Kept = in.number, in.line, in.kept
		if s.Unlabelled {
			r.Warnings = append(core.NewNotes(in.table), r.Warnings...)
		}
		errors.As(in.failure(), &r.Err)
		return f(&r)
	})
}

func (o *Tagged) values(m *shard.Manifest) (core.ValueEncoder, error) {
	c := newEncoder(m)
	return func(context.Context, iter.Seq[any]) core.EncodeValue {
		return func(value any) (core.Record, error) {
			in, err := o.sentenceOf(value)
			if err != nil {
				return core.Record{}, err
			}
			return c.record(in)
		}
	}, nil
}

// sentenceOf converts a Go value to a sentence. The value is a string, a list of words, or a map that holds either of
// those under the name of a word column.
func (o *Tagged) sentenceOf(value any) (s sentence, err error) {
	if columns, ok := value.(map[string]any); ok {
		value = nil
		for _, name := range o.wordColumns(true) {
			value = columns[name]
			if value != nil {
				break
			}
		}
	}
	switch value := value.(type) {
	case string:
		return sentence{Text: value}, nil
	case []string, []any:
		list, _ := json.Marshal(value) // Ignore the error: parseList rejects the empty result.
		s.Words, err = parseList(string(list))
		return s, err
	}
	return s, fmt.Errorf("the record has no text; expected a string or a list of words, alone or in one of the fields %s", strings.Join(o.wordColumns(true), ", "))
}

func (o *Tagged) load(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	c := newEncoder(m)
	seen := sentenceStats{tags: make([]int64, len(c.names))}
	var table *tablefile.Rows
	stored, err := e.Fill(s.Files.Path, m, func(put func(planes ...[]byte) error) error {
		return o.read(ctx, e, s, func(r *row) error {
			table = r.table
			if r.err != nil {
				return r.failure()
			}
			sentence, classes, err := c.encode(r.sentence)
			r.err = err
			if err != nil {
				return r.failure()
			}
			seen.add(sentence, classes, r.line)
			progress.Report(ctx, "tokenizing "+s.Files.Path, seen.text.Texts, 0)
			for _, w := range sentence.Windows {
				if err := put(c.columns(w, classes)...); err != nil {
					return err
				}
			}
			return nil
		})
	})
	if err != nil {
		return nil, err
	}
	t := &core.Table{Table: stored, Warnings: append(seen.warnings(s, c), core.NewNotes(table)...)}
	if s.Seen != nil {
		seen.text.Words = core.MostFrequent(c.names, seen.tags)
		s.Seen.Text, core.NotesOf(s.Seen).Warnings = &seen.text, t.Warnings
		s.Seen.Skipped = core.SkippedRows(table)
		seen.empty.Reason = "without words"
		if seen.empty.Count > 0 {
			s.Seen.Skipped = append(s.Seen.Skipped, seen.empty)
		}
	}
	return t, nil
}

// sentenceStats accumulates statistics about the sentences of a split, for its summary and warnings.
type sentenceStats struct {
	text                   core.PartText
	tags                   []int64 // tags[class] is the number of words that have that class.
	empty, long, tokenless core.Skipped
}

func (t *sentenceStats) add(s *core.Sentence, classes []int32, line int) {
	note := func(what *core.Skipped, n int) {
		if n > 0 {
			what.Count, what.Line = what.Count+int64(n), cmp.Or(what.Line, line)
		}
	}
	if len(s.Windows) == 0 {
		note(&t.empty, 1)
		return
	}
	tokens, words := 0, 0
	for _, w := range s.Windows {
		tokens += len(w.Tokens)
		for _, at := range w.Words {
			if at < 0 {
				continue
			}
			words++
			if classes[at] >= 0 {
				t.tags[classes[at]]++
			}
		}
	}
	t.text.Texts, t.text.Tokens, t.text.Longest = t.text.Texts+1, t.text.Tokens+int64(tokens), max(t.text.Longest, tokens)
	note(&t.long, min(len(s.Windows)-1, 1))
	note(&t.tokenless, len(s.Words)-words)
}

func (t *sentenceStats) warnings(s core.Split, c *sentenceEncoder) (all []core.Warning) {
	warn := func(field string, what core.Skipped, noun, message string) {
		if what.Count > 0 {
			amount := wording.Plural(int(what.Count), noun)
			all = append(all, core.About(s.Seen, core.Topic{Kind: noun, Amount: amount}, core.Warning{Field: field, File: s.Files.Path, Line: what.Line, Message: "found " + amount + " " + message}))
		}
	}
	warn("data.length", t.long, "sentence", fmt.Sprintf("of more than %d tokens (this is the first). Such sentences are split into "+
		"overlapping windows, and each window counts as one record", c.tokenizer.Length))
	warn(s.Path, t.tokenless, "word", "for which the tokenizer produces no token, such as an invisible character (the first is in this "+
		"sentence). Such words are left out of the loss and the metrics")
	if !slices.ContainsFunc(c.names, func(name string) bool { _, err := strconv.Atoi(name); return err != nil }) {
		all = append(all, core.Warning{Field: "data.tags", Message: "the tags are numbers without names, so entities cannot be found; list their names in order in data.tags, as in [O, B-PER, I-PER]"})
	}
	if odd := slices.IndexFunc(c.names, func(name string) bool { return entity.Parse([]string{name, "B"}) == nil }); odd >= 0 &&
		slices.ContainsFunc(c.names, func(name string) bool { return strings.HasPrefix(name, "B-") || strings.HasPrefix(name, "I-") }) {
		all = append(all, core.Warning{Field: "data.target", Message: fmt.Sprintf("the tag %q does not follow the entity scheme of the other tags, so entities cannot be found; "+
			"correct it, or remove the line if it is a header", wording.Clip(c.names[odd]))})
	}
	return all
}
