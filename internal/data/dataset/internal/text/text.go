package text

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Text holds the options for training a language model on a continuous text. A record is a window of tokens, and its
// targets are the same tokens shifted by one position.
type Text struct {
	core.Tokens
	// Encoding is the character encoding of the files. If it is "", the encoding is detected.
	Encoding string
	// Stride is the number of tokens between the starts of consecutive windows. The value 0 means Length, so that
	// windows do not overlap.
	Stride int
}

// Reader implements Options. It is for package dataset; programs do not call it.
func (o *Text) Reader() core.Reader {
	return core.Reader{Fit: o.fit, Planes: o.planes, Load: o.load, Each: o.each, Values: o.values, Hooks: o.hooks()}
}

// Format returns the catalog entry of the "text" format, with its job fields and their decoder.
func Format() core.Format {
	fields := append(core.FilesFields("path"), core.TokenFields("char", 128)...)
	return core.Format{
		Entry: nn.Entry{
			Name: "text",
			Summary: "plain text for training a language model from scratch, optionally compressed. The text is cut into windows of characters or " +
				"words, and the model predicts the next token at each position. A split with a `fraction` holds out the end of the text",
			Fields: append(fields, core.EncodingField(),
				nn.Field{Name: "stride", Type: nn.TypeInteger, Default: 0, Min: core.Bound(0), Max: core.Bound(1 << 16), Summary: "the number of tokens between the starts " +
					"of consecutive windows. 0 uses `length`, so that windows do not overlap"}),
		},
		Decode: func(a nn.Args, bad core.Reporter) core.Options {
			core.CheckEncoding(a.Text("encoding"), bad)
			return &Text{Tokens: core.DecodeTokens(a), Encoding: a.Text("encoding"), Stride: a.Int("stride")}
		},
	}
}

func (o *Text) fit(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	t := core.TokensWithDefaults(o.Tokens, "char", 128)
	fitter, err := o.countTokens(ctx, e, s, t)
	if err != nil {
		return nil, err
	}
	fitter.Fit(nil, &m.Fit)
	n := len(m.Fit.Vocabulary)
	shape := []int{t.Length}
	m.Input = shard.Input{Shape: shape, Tokens: n, Target: shard.Target{Kind: shard.Class, Classes: n, Shape: shape}}
	m.Planes, err = o.planes(m, true)
	return nil, err
}

func (o *Text) planes(m *shard.Manifest, labelled bool) ([]shard.Plane, error) {
	if !labelled {
		return nil, errors.New("this model generates text, so it cannot predict records; use `lockstep generate` to continue a text")
	}
	n, length := len(m.Fit.Vocabulary), core.TokensWithDefaults(o.Tokens, "char", 128).Length
	return []shard.Plane{
		{Role: shard.RoleTokens, Type: core.TokenType(n), Count: length},
		{Role: shard.RoleClass, Type: core.TokenType(n), Count: length},
	}, core.SameInput(m, []int{length}, n)
}

func (o *Text) load(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	t := core.TokensWithDefaults(o.Tokens, "char", 128)
	stride := o.Stride
	if stride == 0 {
		stride = t.Length
	}
	t = core.FittedTokens(t, m.Fit)
	vocabulary := core.VocabularyOf(t, m.Fit)
	size := m.Planes[0].Type.Size()
	counts := make([]int64, len(m.Fit.Vocabulary))
	if s.Seen != nil {
		defer func() { s.Seen.Text = describeText(m.Fit.Vocabulary, counts) }()
	}
	stored, err := e.Fill(s.Files.Path, m, func(put func(planes ...[]byte) error) error {
		w := windows{token: size, length: t.Length * size, stride: stride * size, put: put}
		return o.eachRun(ctx, e, s, t, func(run string) func() error {
			ids, _ := vocabulary.Encode(nil, run, math.MaxInt)
			encoded := AppendTokens(nil, size, ids)
			return func() error {
				for _, id := range ids {
					counts[id]++
				}
				return w.write(encoded)
			}
		})
	})
	if err != nil {
		return nil, err
	}
	filled := &core.Table{Table: stored}
	read := describeText(m.Fit.Vocabulary, counts)
	if message := core.MostlyUnknown(read.Unknown, read.Tokens); message != "" && m.Split != shard.Train {
		filled.Warnings = []core.Warning{{Field: "data.vocabulary", File: s.Files.Path, Message: message}}
	}
	return filled, nil
}

// describeText returns summary statistics of a text, given how often each token of the vocabulary occurs in it.
func describeText(vocabulary []string, counts []int64) *core.PartText {
	t := &core.PartText{Texts: 1, Unknown: counts[encoder.UnknownToken], Words: core.MostFrequent(vocabulary[FirstText:], counts[FirstText:])}
	for _, n := range counts {
		t.Tokens += n
	}
	t.Longest = int(t.Tokens)
	return t
}

func (o *Text) each(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	return core.EachOf(ctx, o, e, s, m, f)
}

// AppendToken appends token to b as a little-endian integer of size bytes. size is 2 or 4.
func AppendToken(b []byte, size int, token int32) []byte {
	if size == 2 {
		return binary.LittleEndian.AppendUint16(b, uint16(token))
	}
	return binary.LittleEndian.AppendUint32(b, uint32(token))
}

// AppendTokens appends each token to b as a little-endian integer of size bytes. size is 2 or 4.
func AppendTokens(b []byte, size int, tokens []int32) []byte {
	b = slices.Grow(b, size*len(tokens))
	for _, token := range tokens {
		b = AppendToken(b, size, token)
	}
	return b
}

// FirstText is the lowest token ID that represents text. The IDs below it are special tokens.
const FirstText = encoder.UnknownToken + 1

// Coder converts between text and tokens, using the vocabulary that was built from the training text.
type Coder struct{ vocabulary *encoder.Vocabulary }

// Coder returns a Coder for the vocabulary in m. It reads only m.Input and m.Fit, which must come from a text that was
// tokenized with the options o.
func (o *Text) Coder(m *shard.Manifest) (*Coder, error) {
	t, words := core.TokensWithDefaults(o.Tokens, "char", 128), m.Fit.Vocabulary
	if !slices.Equal(m.Input.Shape, []int{t.Length}) {
		return nil, fmt.Errorf("the model does not match the job: its input has the shape %v, but the job has %d tokens per record; "+
			"use the job that trained it", m.Input.Shape, t.Length)
	}
	if m.Input.Tokens != len(words) || len(words) <= FirstText {
		return nil, fmt.Errorf("the model has no usable vocabulary: it lists %d tokens for %d token IDs; "+
			"the model is damaged, or was not trained on data of format text", len(words), m.Input.Tokens)
	}
	return &Coder{core.VocabularyOf(t, m.Fit)}, nil
}

// Encode tokenizes text. It returns an error if the text contains a word or character that is not in the vocabulary.
func (c *Coder) Encode(text string) ([]int32, error) {
	var tokens []int32
	var err error
	if c.vocabulary.Version != encoder.FirstSplitter {
		text = strings.ReplaceAll(text, "\r\n", "\n") // The training text's line endings were normalized in the same way.
	}
	c.vocabulary.Each(text, func(word string) bool {
		n := c.vocabulary.ID(word)
		if n == encoder.UnknownToken {
			kind := "word"
			if encoder.IsCharacter(word) {
				kind = "character"
			}
			err = fmt.Errorf("the vocabulary of the training text has no %s %q", kind, word)
		}
		tokens = append(tokens, n)
		return err == nil
	})
	return tokens, err
}

// Beginning returns a token from which to generate when there is no prompt. It prefers a line break, then a period, and
// falls back to the most frequent token.
func (c *Coder) Beginning() int32 {
	for _, end := range []string{"\n", "."} {
		if n := c.vocabulary.ID(end); n != encoder.UnknownToken {
			return n
		}
	}
	return FirstText
}

// Text returns the string that a generated token adds to the output. The first argument is the end of the output so
// far. The result starts with a space if one is needed between words.
func (c *Coder) Text(before string, token int32) string {
	return c.vocabulary.Decode(before, token)
}

func (o *Text) values(m *shard.Manifest) (core.ValueEncoder, error) {
	_, err := o.planes(m, false)
	return nil, err
}
