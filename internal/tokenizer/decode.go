package tokenizer

import "strings"

// Decode returns the text of ids, as valid UTF-8. It skips ids that are not in the vocabulary, and
// special tokens if skipSpecial is set.
func (t *Tokenizer) Decode(ids []int32, skipSpecial bool) string {
	var b strings.Builder
	stream := t.NewStream(skipSpecial)
	for _, id := range ids {
		b.WriteString(stream.Next(id))
	}
	return b.String() + stream.Flush()
}

// Stream decodes token ids one at a time, for use during generation. Each output is valid UTF-8, and the concatenated
// outputs equal the result of [Tokenizer.Decode]. A Stream is not safe for concurrent use.
type Stream struct {
	tokenizer   *Tokenizer
	skipSpecial bool
	stages      []stage
}

// NewStream returns a Stream that decodes one text. If skipSpecial is true, the stream omits special tokens.
func (t *Tokenizer) NewStream(skipSpecial bool) *Stream {
	s := &Stream{tokenizer: t, skipSpecial: skipSpecial}
	for _, start := range t.decoders {
		s.stages = append(s.stages, start())
	}
	return s
}

// Next decodes one more id, and returns the text that is now complete. The result is empty while a multi-byte character
// is still incomplete.
func (s *Stream) Next(id int32) string {
	token, ok := s.tokenizer.Token(id)
	if !ok || s.skipSpecial && s.tokenizer.IsSpecial(id) {
		return ""
	}
	return s.push([]string{token}, false)
}

// Flush ends the stream, and returns any text that is still buffered. An incomplete character becomes U+FFFD.
func (s *Stream) Flush() string { return s.push(nil, true) }

func (s *Stream) push(tokens []string, final bool) string {
	for _, stage := range s.stages {
		tokens = stage(tokens, final)
	}
	return strings.Join(tokens, "")
}
