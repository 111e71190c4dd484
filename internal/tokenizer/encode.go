package tokenizer

// Options control encoding. The zero value adds special tokens and does not truncate.
type Options struct {
	// NoSpecialTokens leaves out the tokens that the post-processor adds, such as [CLS]. Special
	// tokens that are written in the text are recognized either way.
	NoSpecialTokens bool
	// MaxLength, if positive, limits the number of tokens. A text that is too long is truncated at its end. In a pair,
	// the longer text is truncated first. The special tokens that the post-processor adds are always kept, even if they
	// alone exceed the limit.
	MaxLength int
	// TruncateLeft truncates texts at their beginning instead of their end.
	TruncateLeft bool
}

// Encoding is the result of encoding. Its slices have one element per token.
type Encoding struct {
	IDs     []int32
	TypeIDs []int32 // the segment ids that BERT calls token_type_ids
	// Sequences is the index of the input text that each token comes from, 0 or 1. It is -1 for a token that the
	// post-processor added.
	Sequences []int
	// Spans is each token's byte range in its input text, including any space that is part of the token. Several tokens
	// may cover the same rune.
	Spans     []Span
	Truncated bool // whether MaxLength removed tokens
}

// token is a token id with the range of the input text that it comes from.
type token struct {
	id   int32
	span Span
}

// Encode tokenizes a text. Bytes that are not valid UTF-8 count as U+FFFD.
func (t *Tokenizer) Encode(text string, opts Options) Encoding {
	return assemble(t.layout[0], [2][]token{t.tokenize(text)}, opts)
}

// EncodePair tokenizes two texts as one input, such as a question and a passage.
func (t *Tokenizer) EncodePair(first, second string, opts Options) Encoding {
	return assemble(t.layout[1], [2][]token{t.tokenize(first), t.tokenize(second)}, opts)
}

// tokenize splits s into tokens. It runs all stages except the post-processor, so it adds no special tokens.
func (t *Tokenizer) tokenize(s string) []token { return t.tokenizeBy(t.preTokenize, s) }

func (t *Tokenizer) tokenizeBy(preTokenize preTokenizer, s string) []token {
	tokens := make([]token, 0, len(s)/4+1)
	var pieces []piece
	add := func(id int32, from Span) { tokens = append(tokens, token{id, from}) }
	t.splitAdded(t.rawAdded, newText(s), add, func(raw text) {
		t.splitAdded(t.normalizedAdded, t.normalize(raw), add, func(normalized text) {
			for _, word := range preTokenize(make([]text, 0, len(normalized.s)/4+1), normalized) {
				pieces = t.model(pieces[:0], word.s)
				for _, p := range pieces {
					add(p.id, word.span(p.start, p.end))
				}
			}
		})
	})
	return tokens
}

// assemble truncates the tokenized texts to opts.MaxLength, and combines them with special tokens such as [CLS]. The
// first argument is the post-processor's template, which gives the order of the texts and the special tokens.
func assemble(slots []slot, texts [2][]token, opts Options) Encoding {
	special := 0
	for _, s := range slots {
		if s.sequence == none && !opts.NoSpecialTokens {
			special++
		}
	}
	a, b := len(texts[0]), len(texts[1])
	maxTextTokens := max(opts.MaxLength-special, 0)
	truncated := opts.MaxLength > 0 && a+b > maxTextTokens
	if truncated && a <= b {
		a = min(a, maxTextTokens/2)
		b = maxTextTokens - a
	} else if truncated {
		b = min(b, maxTextTokens/2)
		a = maxTextTokens - b
	}
	if opts.TruncateLeft {
		texts[0], texts[1] = texts[0][len(texts[0])-a:], texts[1][len(texts[1])-b:]
	}
	texts[0], texts[1] = texts[0][:a], texts[1][:b]

	n := a + b + special
	e := Encoding{make([]int32, 0, n), make([]int32, 0, n), make([]int, 0, n), make([]Span, 0, n), truncated}
	add := func(s slot, t token) {
		e.IDs, e.TypeIDs = append(e.IDs, t.id), append(e.TypeIDs, s.typeID)
		e.Sequences, e.Spans = append(e.Sequences, s.sequence), append(e.Spans, t.span)
	}
	for _, s := range slots {
		if s.sequence != none {
			for _, t := range texts[s.sequence] {
				add(s, t)
			}
		} else if !opts.NoSpecialTokens {
			add(s, token{id: s.id})
		}
	}
	return e
}
