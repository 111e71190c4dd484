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

// Stream decodes ids one at a time, for generation. Its outputs are valid UTF-8 and together equal
// the result of Decode. It is not safe for concurrent use.
type Stream struct {
	tokenizer   *Tokenizer
	skipSpecial bool
	stages      []stage
}

// NewStream starts to decode a text.
func (t *Tokenizer) NewStream(skipSpecial bool) *Stream {
	s := &Stream{tokenizer: t, skipSpecial: skipSpecial}
	for _, start := range t.decoders {
		s.stages = append(s.stages, start())
	}
	return s
}

// Next returns the text that id completes. That is empty while a character is incomplete.
func (s *Stream) Next(id int32) string {
	token, ok := s.tokenizer.Token(id)
	if !ok || s.skipSpecial && s.tokenizer.IsSpecial(id) {
		return ""
	}
	return s.push([]string{token}, false)
}

// Flush ends the text and returns what was held back; an incomplete character becomes U+FFFD.
func (s *Stream) Flush() string { return s.push(nil, true) }

func (s *Stream) push(tokens []string, final bool) string {
	for _, stage := range s.stages {
		tokens = stage(tokens, final)
	}
	return strings.Join(tokens, "")
}
