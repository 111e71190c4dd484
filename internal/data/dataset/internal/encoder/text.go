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

// Tokenizer converts text to token ids. [Vocabulary] is the implementation that is fitted to the training text.
type Tokenizer interface {
	// Encode appends at most maxLength ids to dst, special tokens included, and returns the number
	// of ids that the text has without truncation.
	Encode(dst []int32, text string, maxLength int) (ids []int32, length int)
}

// Text encodes a text as at most MaxLength tokens.
type Text struct {
	Tokenizer Tokenizer
	MaxLength int
	// Padded pads shorter texts to MaxLength with PadToken.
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

// These are the special tokens of every Vocabulary.
const (
	PadToken     = 0
	UnknownToken = 1
)

// Vocabulary is a Tokenizer that looks up each word or character in a fixed list.
type Vocabulary struct {
	Splitter
	words []string
	ids   map[string]int32
	// byteIDs holds the ids of one-byte tokens. It avoids the map lookup, which would take most of the time for them.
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
		length++
		if length <= maxLength {
			dst = append(dst, v.ID(token))
		}
		return true
	})
	return dst, length
}

// Decode returns the text that the token with the given id adds to the output. The first argument is the output so far.
// The result is the token's word, preceded by a space if one is needed to separate words.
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

// MaxDistinctTokens is the maximum number of distinct tokens that a TextFitter counts, which bounds its memory.
const MaxDistinctTokens = 4_000_000

// TextFitter learns a vocabulary of at most Size tokens: the two special tokens, and the most frequent tokens of the
// training text. Several columns may share one TextFitter.
type TextFitter struct {
	Splitter
	Size  int
	count map[string]*int64
	// byteCount points to the counters of the one-byte tokens in count, which avoids a map lookup for them.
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

// Take moves the token counts of another fitter into f, and resets that other fitter. It returns ErrTooMany if f then
// has too many distinct tokens.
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

// counter returns a pointer to the count of a token, and creates the count if the token is new.
func (f *TextFitter) counter(token string) *int64 {
	if len(token) == 1 && f.byteCount[token[0]] != nil {
		return f.byteCount[token[0]]
	}
	n := f.count[token]
	if n == nil {
		n = new(int64)
		f.count[strings.Clone(token)] = n
		if len(token) == 1 {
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
