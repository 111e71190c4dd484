package dataset

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Text is a running text for a language model: a record is a window of tokens,
// and its targets are the tokens one place later.
type Text struct {
	Tokens
	// Encoding names how bytes stand for characters; "" recognises it.
	Encoding string
	// Stride is the number of tokens from one window to the next; 0 is Length, so
	// that windows do not overlap.
	Stride int
}

// textFormat returns the catalogue's entry.
func textFormat() format {
	fields := append(filesFields("path"), tokenFields("char", 128)...)
	return format{
		Entry: nn.Entry{
			Name:    "text",
			Summary: "plain text for a language model: windows of characters or words, each predicting the next; a fraction takes the end; optionally gzipped",
			Fields: append(fields, encodingField(),
				nn.Field{Name: "stride", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1 << 16), Summary: "tokens from one window to the next; 0 is length: no overlap"}),
		},
		decode: func(a nn.Args, bad reporter) Options {
			checkEncoding(a.Text("encoding"), bad)
			return &Text{Tokens: decodeTokens(a), Encoding: a.Text("encoding"), Stride: a.Int("stride")}
		},
	}
}

func (o *Text) fit(ctx context.Context, e *env, s split, m *shard.Manifest) (*table, error) {
	t := o.Tokens.withDefaults("char", 128)
	fitter := t.fitter()
	err := o.scan(ctx, e, s, t, func(run string, src *source) error {
		if fitter.Add(encoder.Value{Text: run}) != nil {
			return src.bad("has more than %d different tokens; set tokens: char", encoder.MaxDistinctTokens)
		}
		return nil
	})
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
		return nil, errors.New("a running text is no list of records to predict; `lockstep generate` continues it")
	}
	n, length := len(m.Fit.Vocabulary), o.Tokens.withDefaults("char", 128).Length
	return []shard.Plane{
		{Role: shard.RoleTokens, Type: tokenType(n), Count: length},
		{Role: shard.RoleClass, Type: tokenType(n), Count: length},
	}, sameInput(m, []int{length}, n)
}

func (o *Text) load(ctx context.Context, e *env, s split, m *shard.Manifest) (*table, error) {
	t := o.Tokens.withDefaults("char", 128)
	stride := o.Stride
	if stride == 0 {
		stride = t.Length
	}
	t = t.of(m.Fit)
	vocabulary := t.vocabulary(m.Fit)
	size := m.Planes[0].Type.Size()
	var window []byte // coded tokens from the beginning of the next record
	skip := 0         // tokens to leave out before it
	counts := make([]int64, len(m.Fit.Vocabulary))
	if s.seen != nil {
		defer func() { s.seen.Text = describeText(m.Fit.Vocabulary, counts) }()
	}
	filled, err := e.fill(s.files.Path, m, func(put func(planes ...[]byte) error) error {
		return o.scan(ctx, e, s, t, func(run string, _ *source) error {
			var err error
			vocabulary.Each(run, func(tok string) bool {
				token := vocabulary.ID(tok)
				counts[token]++
				if skip > 0 {
					skip--
					return true
				}
				window = appendToken(window, size, token)
				if len(window) == (t.Length+1)*size {
					err = put(window[:t.Length*size], window[size:])
					skip = max(0, stride-t.Length-1)
					window = window[:copy(window, window[min(stride*size, len(window)):])]
				}
				return err == nil
			})
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	read := describeText(m.Fit.Vocabulary, counts)
	if message := mostlyUnknown(read.Unknown, read.Tokens); message != "" && m.Split != shard.Train {
		filled.warnings = []Warning{{Field: "data.vocabulary", File: s.files.Path, Message: message}}
	}
	return filled, nil
}

// describeText describes a running text by how often it has each token.
func describeText(vocabulary []string, counts []int64) *PartText {
	t := &PartText{Texts: 1, Unknown: counts[encoder.UnknownToken], Words: frequent(vocabulary[FirstText:], counts[FirstText:])}
	for _, n := range counts {
		t.Tokens += n
	}
	t.Longest = int(t.Tokens)
	return t
}

func (o *Text) each(ctx context.Context, e *env, s split, m *shard.Manifest, f func(*Record) error) error {
	return eachOf(ctx, o, e, s, m, f)
}

func appendToken(b []byte, size int, token int32) []byte {
	if size == 2 {
		return binary.LittleEndian.AppendUint16(b, uint16(token))
	}
	return binary.LittleEndian.AppendUint32(b, uint32(token))
}
