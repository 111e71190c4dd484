package dataset

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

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

// The tokens of every vocabulary that stand for no text.
const (
	tokenPad     = 0
	tokenUnknown = 1
)

// The bounds of a vocabulary: it travels in the manifest.
const (
	mostVocabulary = 100_000
	mostCounted    = 4_000_000
)

// tokenFields returns the fields of the formats that read text.
func tokenFields(by string, length int) []nn.Field {
	return []nn.Field{
		{Name: "tokens", Type: nn.TypeText, Default: by, Values: []string{"word", "char"}, Summary: "tokenizes text into words or characters"},
		{Name: "lower", Type: nn.TypeBoolean, Default: by == "word", Summary: "converts text to lower case first"},
		{Name: "vocabulary", Type: nn.TypeInteger, Default: 10_000, Min: bound(3), Max: bound(mostVocabulary),
			Summary: "size of the vocabulary: the most frequent tokens of the training text; token 0 is padding, 1 any other word"},
		{Name: "length", Type: nn.TypeInteger, Default: length, Min: bound(1), Max: bound(1 << 16), Summary: "number of tokens per record; longer texts are truncated, shorter ones padded"},
		{Name: "tokenizer", Type: nn.TypeInteger, Default: newestTokens, Min: bound(firstTokens), Max: bound(newestTokens),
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
		t.Version = newestTokens
	}
	return t
}

// of returns t with the version of the rules that the training text was cut by.
func (t Tokens) of(fit shard.Fit) Tokens {
	t.Version = max(fit.Tokenizer, firstTokens)
	return t
}

// As returns s for data that are to be coded as those of a fit were: of the options that an
// earlier version lacked, it has those by which that version worked.
func (s Spec) As(fit shard.Fit) Spec {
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
	}
	return s
}

// each calls f with the tokens of s, until f returns false.
func (t Tokens) each(s string, f func(token string) bool) {
	if t.Lower {
		s = strings.ToLower(s)
	}
	if t.Version != firstTokens {
		s = tidyText(s)
	}
	for s != "" {
		n := t.first(s)
		if tok := s[:n]; (t.By == "char" || strings.TrimSpace(tok) != "") && !f(tok) {
			return
		}
		s = s[n:]
	}
}

// first returns the length of the first token of s.
func (t Tokens) first(s string) int {
	if t.Version != firstTokens {
		if n := word(s); n > 0 && t.By != "char" {
			return n
		}
		return character(s)
	}
	r, n := utf8.DecodeRuneInString(s)
	if t.By == "char" || !inWord(r) {
		return n
	}
	if i := strings.IndexFunc(s, func(r rune) bool { return !inWord(r) }); i > 0 {
		return i
	}
	return len(s)
}

func inWord(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '\'' }

// counter counts the tokens of the training text.
type counter struct {
	tokens Tokens
	count  map[string]int64
}

// add counts the tokens of s.
func (c *counter) add(s string) error {
	if c.count == nil {
		c.count = map[string]int64{}
	}
	c.tokens.each(s, func(tok string) bool {
		if _, known := c.count[tok]; !known {
			tok = strings.Clone(tok)
		}
		c.count[tok]++
		return len(c.count) <= mostCounted
	})
	if len(c.count) > mostCounted {
		return fmt.Errorf("has more than %d different tokens; set tokens: char", mostCounted)
	}
	return nil
}

// vocabulary returns the tokens by frequency, then by letter.
func (c *counter) vocabulary() []string {
	words := sortedKeys(c.count)
	slices.SortStableFunc(words, func(a, b string) int { return cmp.Compare(c.count[b], c.count[a]) })
	words = words[:min(len(words), c.tokens.Vocabulary-2)]
	return append([]string{"<pad>", "<unknown>"}, words...)
}

// encoder turns text into tokens.
type encoder struct {
	tokens Tokens
	number map[string]int32
}

func newEncoder(t Tokens, fit shard.Fit) *encoder {
	e := &encoder{tokens: t.of(fit), number: make(map[string]int32, len(fit.Vocabulary))}
	for i, w := range fit.Vocabulary {
		if i > tokenUnknown {
			e.number[w] = int32(i)
		}
	}
	return e
}

// token returns the number of a token.
func (e *encoder) token(tok string) int32 {
	if n, ok := e.number[tok]; ok {
		return n
	}
	return tokenUnknown
}

// tokenType returns the type that holds a vocabulary of n.
func tokenType(n int) shard.Type {
	if n <= 1<<16 {
		return shard.U16
	}
	return shard.I32
}
