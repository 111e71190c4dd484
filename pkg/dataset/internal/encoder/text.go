package encoder

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Tokenizer turns text into token ids. Vocabulary is the one that is fitted to the training text.
type Tokenizer interface {
	// Encode appends at most maxLength ids to dst, special tokens included, and returns the number
	// of ids that the text has without truncation.
	Encode(dst []int32, text string, maxLength int) (ids []int32, length int)
}

// Text encodes a text as at most MaxLength tokens.
type Text struct {
	Tokenizer Tokenizer
	MaxLength int
	// Padded fills shorter texts with PadToken.
	Padded bool

	ids []int32
}

// Encode implements Encoder.
func (e *Text) Encode(dst []byte, v Value) ([]byte, Result) {
	var length int
	e.ids, length = e.Tokenizer.Encode(e.ids[:0], v.Text, e.MaxLength)
	for _, id := range e.ids {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(id))
	}
	if e.Padded {
		dst = appendZeros(dst, e.MaxLength-len(e.ids))
	}
	return dst, Result{Tokens: e.ids, Length: length}
}

// The tokens of every Vocabulary that stand for no text.
const (
	PadToken     = 0
	UnknownToken = 1
)

// Vocabulary is the Tokenizer of a list of words or characters.
type Vocabulary struct {
	Splitter
	words []string
	ids   map[string]int32
	// byteIDs has the ids of tokens of one byte, for which hashing would take most of the time.
	byteIDs [256]int32
}

// NewVocabulary returns the tokenizer in which words[i] has id i.
func NewVocabulary(s Splitter, words []string) *Vocabulary {
	v := &Vocabulary{Splitter: s, words: words, ids: make(map[string]int32, len(words))}
	for i, w := range words {
		switch {
		case i <= UnknownToken:
		case len(w) == 1:
			v.byteIDs[w[0]] = int32(i)
		default:
			v.ids[w] = int32(i)
		}
	}
	return v
}

// ID returns the id of a token, or UnknownToken.
func (v *Vocabulary) ID(token string) int32 {
	if len(token) == 1 {
		return max(v.byteIDs[token[0]], UnknownToken)
	}
	return max(v.ids[token], UnknownToken)
}

// Encode implements Tokenizer.
func (v *Vocabulary) Encode(dst []int32, text string, maxLength int) (ids []int32, length int) {
	v.Each(text, func(token string) bool {
		if length++; length <= maxLength {
			dst = append(dst, v.ID(token))
		}
		return true
	})
	return dst, length
}

// Decode returns what a token adds to a text that ends in before: its word, after a space if
// words need one.
func (v *Vocabulary) Decode(before string, id int32) string {
	word := v.words[id]
	begins, _ := utf8.DecodeRuneInString(word)
	ends, _ := utf8.DecodeLastRuneInString(before)
	if !v.Chars && inWord(begins) && !spaceless(begins) && before != "" && !unicode.IsSpace(ends) {
		return " " + word
	}
	return word
}

// IsCharacter reports whether a token is a single character.
func IsCharacter(token string) bool { return character(token) == len(token) }

// MaxDistinctTokens bounds the memory of a TextFitter.
const MaxDistinctTokens = 4_000_000

// TextFitter finds the vocabulary: the Size most frequent tokens, with the two special ones.
// Several columns may share it.
type TextFitter struct {
	Splitter
	Size  int
	count map[string]*int64
	// byteCount has the entries of count for tokens of one byte, which spares hashing them.
	byteCount [256]*int64
}

// Add implements Fitter.
func (f *TextFitter) Add(v Value) error {
	if f.count == nil {
		f.count = map[string]*int64{}
	}
	f.Each(v.Text, func(token string) bool {
		*f.counter(token)++
		return len(f.count) <= MaxDistinctTokens
	})
	if len(f.count) > MaxDistinctTokens {
		return ErrTooMany
	}
	return nil
}

// Distinct returns the number of different tokens so far.
func (f *TextFitter) Distinct() int { return len(f.count) }

// Take moves the counts of another fitter to f. Its error is that of Add.
func (f *TextFitter) Take(other *TextFitter) error {
	if f.count == nil {
		f.count = map[string]*int64{}
	}
	for token, n := range other.count {
		*f.counter(token) += *n
	}
	other.count, other.byteCount = nil, [256]*int64{}
	if len(f.count) > MaxDistinctTokens {
		return ErrTooMany
	}
	return nil
}

// counter returns the count of a token, and adds a token that is new.
func (f *TextFitter) counter(token string) *int64 {
	if len(token) == 1 && f.byteCount[token[0]] != nil {
		return f.byteCount[token[0]]
	}
	n := f.count[token]
	if n == nil {
		n = new(int64)
		if f.count[strings.Clone(token)] = n; len(token) == 1 {
			f.byteCount[token[0]] = n
		}
	}
	return n
}

// Fit implements Fitter. Tokens are ordered by frequency, then alphabetically.
func (f *TextFitter) Fit(_ *shard.Column, fit *shard.Fit) {
	words := slices.Sorted(maps.Keys(f.count))
	slices.SortStableFunc(words, func(a, b string) int { return cmp.Compare(*f.count[b], *f.count[a]) })
	fit.Vocabulary = append([]string{"<pad>", "<unknown>"}, words[:min(len(words), f.Size-2)]...)
	fit.Tokenizer = f.Version
}
