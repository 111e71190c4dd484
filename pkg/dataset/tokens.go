package dataset

import (
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Tokens says how text becomes integers.
type Tokens struct {
	// By is word or char. A word is a run of letters, digits and apostrophes; any
	// other character that is not space is a token of its own.
	By string
	// Lower converts the text to lower case first.
	Lower bool
	// Vocabulary is the size of the vocabulary: the most frequent tokens of the training
	// text. The rest are token 1.
	Vocabulary int
	// Length is the number of tokens of a record.
	Length int
	// Version is that of the rules that cut text, from 1; 0 is the newest.
	Version int
}

// maxVocabulary bounds a vocabulary: it travels in the manifest.
const maxVocabulary = 100_000

// tokenFields returns the fields of the formats that read text.
func tokenFields(by string, length int) []nn.Field {
	return []nn.Field{
		{Name: "tokens", Type: nn.TypeText, Default: by, Values: []string{"word", "char"}, Summary: "tokenizes text into words or characters"},
		{Name: "lower", Type: nn.TypeBoolean, Default: by == "word", Summary: "converts text to lower case first"},
		{Name: "vocabulary", Type: nn.TypeInteger, Default: 10_000, Min: bound(3), Max: bound(maxVocabulary),
			Summary: "size of the vocabulary: the most frequent tokens of the training text; token 0 is padding, 1 any other word"},
		{Name: "length", Type: nn.TypeInteger, Default: length, Min: bound(1), Max: bound(1 << 16), Summary: "maximum number of tokens per record; longer texts are truncated"},
		{Name: "tokenizer", Type: nn.TypeInteger, Default: encoder.NewestSplitter, Min: bound(encoder.FirstSplitter), Max: bound(encoder.NewestSplitter),
			Summary: "version of the tokenizer. 2: accents, vowel signs and typographic apostrophes are parts of words, an emoji is one token; " +
				"1: as in the first version"},
	}
}

func decodeTokens(a nn.Args) Tokens {
	return Tokens{By: a.Text("tokens"), Lower: a.Bool("lower"), Vocabulary: a.Int("vocabulary"), Length: a.Int("length"), Version: a.Int("tokenizer")}
}

// withDefaults returns t with what a program left empty set.
func (t Tokens) withDefaults(by string, length int) Tokens {
	if t.By == "" {
		t.By = by
	}
	if t.Vocabulary == 0 {
		t.Vocabulary = 10_000
	}
	if t.Length == 0 {
		t.Length = length
	}
	if t.Version == 0 {
		t.Version = encoder.NewestSplitter
	}
	return t
}

// of returns t with the version of the rules that the training text was cut by.
func (t Tokens) of(fit shard.Fit) Tokens {
	t.Version = max(fit.Tokenizer, encoder.FirstSplitter)
	return t
}

// As returns s for data that are to be encoded as those of a fit were: of the options that an
// earlier version lacked, it has those by which that version worked.
func (s Spec) As(fit shard.Fit) Spec {
	s.Splitter = max(fit.Splitter, firstSplitter)
	switch o := s.Options.(type) {
	case *Text:
		c := *o
		c.Tokens = o.of(fit)
		s.Options = &c
	case *CSV:
		c := *o
		c.Text = o.Text.of(fit)
		s.Options = &c
	case *Images:
		s.Options = o.of(fit)
	case *Series:
		c := *o
		c.legacy = fit.Forecast == nil && !o.ForecastsFuture()
		if c.Scaling = scalingGlobal; fit.Forecast != nil && fit.Forecast.WindowScaling {
			c.Scaling = scalingWindow
		}
		s.Options = &c
	}
	return s
}

// tokenType returns the type that holds a vocabulary of n.
func tokenType(n int) shard.Type {
	if n <= 1<<16 {
		return shard.U16
	}
	return shard.I32
}

func (t Tokens) splitter() encoder.Splitter {
	return encoder.Splitter{Chars: t.By == "char", Lower: t.Lower, Version: t.Version}
}

func (t Tokens) fitter() *encoder.TextFitter {
	return &encoder.TextFitter{Splitter: t.splitter(), Size: t.Vocabulary}
}

// vocabulary returns the tokenizer that was fitted to the training text.
func (t Tokens) vocabulary(fit shard.Fit) *encoder.Vocabulary {
	return encoder.NewVocabulary(t.of(fit).splitter(), fit.Vocabulary)
}
