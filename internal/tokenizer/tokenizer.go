package tokenizer

import (
	"encoding/json"
	"errors"
	"fmt"
)

// Tokenizer encodes and decodes text. It is safe for concurrent use.
type Tokenizer struct {
	normalize   normalizer
	preTokenize preTokenizer
	model       model
	layout      layout
	decoders    []decoder

	preTokenizeWord preTokenizer // the pre-tokenizer for input that is already split into words (see EncodeWords)

	vocab                     vocabulary // the model's vocabulary, without added tokens
	tokens                    map[int32]string
	size                      int
	added                     map[int32]addedToken
	addedIDs                  vocabulary
	rawAdded, normalizedAdded *prefixIndex
	longestAdded              int // the length in bytes of the longest added token that is matched before normalization

	config        config
	truncatesLeft bool // true if tokenizer.json specifies truncation from the left
}

// fileSpec is the JSON structure of tokenizer.json.
type fileSpec struct {
	AddedTokens   []addedToken `json:"added_tokens"`
	Normalizer    *normalizerSpec
	PreTokenizer  *preTokenizerSpec `json:"pre_tokenizer"`
	Model         *modelSpec
	PostProcessor *postProcessorSpec `json:"post_processor"`
	Decoder       *decoderSpec
	Truncation    struct{ Direction string }
}

// Parse builds a tokenizer from the content of a tokenizer.json alone. Use [Load] to also read the configuration files
// that accompany it.
func Parse(data []byte) (*Tokenizer, error) {
	t, err := parse(data)
	if err != nil {
		return nil, fmt.Errorf("tokenizer.json: %w", err)
	}
	return t, nil
}

func parse(data []byte) (*Tokenizer, error) {
	var spec fileSpec
	if err := json.Unmarshal(data, &spec); err != nil {
		return nil, err
	}
	if spec.Model == nil {
		return nil, errors.New("the file has no \"model\" section")
	}
	t := &Tokenizer{tokens: map[int32]string{}, truncatesLeft: spec.Truncation.Direction == "Left"}
	var errs [5]error
	var slots *layout
	t.normalize, errs[0] = spec.Normalizer.build()
	t.preTokenize, errs[1] = spec.PreTokenizer.build()
	t.model, t.vocab, errs[2] = spec.Model.build(t.tokens)
	slots, errs[3] = spec.PostProcessor.build()
	t.decoders, errs[4] = spec.Decoder.build()
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	// Ignore the error: nearly the same pre-tokenizer was built successfully above.
	t.preTokenizeWord, _ = spec.PreTokenizer.forWords().build()
	t.layout = valueOr(slots, layout{{{}}, {{}, {sequence: 1, typeID: 1}}})
	t.addTokens(spec.AddedTokens)
	return t, t.checkIDs()
}

func (t *Tokenizer) addTokens(tokens []addedToken) {
	t.added, t.addedIDs = map[int32]addedToken{}, vocabulary{}
	raw, normalized := vocabulary{}, vocabulary{}
	for _, a := range tokens {
		if id, ok := t.vocab[a.Content]; ok {
			a.ID = id
		}
		t.addedIDs[a.Content] = a.ID
		if a.Normalized {
			a.Content = t.normalize(newText(a.Content)).s
			normalized[a.Content] = a.ID
		} else {
			raw[a.Content] = a.ID
			t.longestAdded = max(t.longestAdded, len(a.Content))
		}
		t.added[a.ID], t.tokens[a.ID] = a, a.Content
	}
	t.rawAdded, t.normalizedAdded = newPrefixIndex(raw), newPrefixIndex(normalized)
}

// checkIDs sets the size of the vocabulary. It returns an error if encoding could produce an id that is negative or not
// in the vocabulary.
func (t *Tokenizer) checkIDs() error {
	for id := range t.tokens {
		if id < 0 {
			return errors.New("the vocabulary has a negative id")
		}
		t.size = max(t.size, int(id)+1)
	}
	for _, slots := range t.layout {
		for _, s := range slots {
			if _, ok := t.tokens[s.id]; s.sequence == none && !ok {
				return fmt.Errorf("the post-processor adds the id %d, which is not in the vocabulary", s.id)
			}
		}
	}
	return nil
}

// VocabSize returns the highest id plus one, added tokens included.
func (t *Tokenizer) VocabSize() int { return t.size }

// Token returns the token of an id as the vocabulary spells it, such as "##ing" or "Ġthe".
func (t *Tokenizer) Token(id int32) (string, bool) {
	token, ok := t.tokens[id]
	return token, ok
}

// ID returns the id of a token as the vocabulary spells it.
func (t *Tokenizer) ID(token string) (int32, bool) {
	if id, ok := t.addedIDs[token]; ok {
		return id, true
	}
	id, ok := t.vocab[token]
	return id, ok
}

// IsSpecial reports whether an id is a special token, such as [CLS] or <|im_end|>.
func (t *Tokenizer) IsSpecial(id int32) bool {
	// A Unigram vocabulary may list a token under two ids, so look up the id that it has as an added token.
	if same, ok := t.addedIDs[t.tokens[id]]; ok {
		id = same
	}
	return t.added[id].Special
}

func buildAll[S, T any](specs []S, build func(S) (T, error)) ([]T, error) {
	all, errs := make([]T, len(specs)), make([]error, len(specs))
	for i, spec := range specs {
		all[i], errs[i] = build(spec)
	}
	return all, errors.Join(errs...)
}

func valueOr[T any](p *T, fallback T) T {
	if p == nil {
		return fallback
	}
	return *p
}
