package tokenizer

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// stage is one step of decoding token ids to text. Each call transforms the next tokens of the text. A stage may buffer
// some of them until the last call, in which the boolean argument is true.
type stage func(tokens []string, final bool) []string

// decoder creates a decoding stage with fresh state, for a new text.
type decoder func() stage

type decoderSpec struct {
	Type        string
	Decoders    []*decoderSpec
	Prefix      string
	Cleanup     bool
	Pattern     patternSpec
	Content     string
	Start, Stop int
	spaceSpec
}

func (d *decoderSpec) flatten() (steps []*decoderSpec) {
	if d == nil {
		return nil
	}
	if d.Type != "Sequence" {
		return []*decoderSpec{d}
	}
	for _, inner := range d.Decoders {
		steps = append(steps, inner.flatten()...)
	}
	return steps
}

func (d *decoderSpec) build() (decoders []decoder, err error) {
	if d == nil {
		return []decoder{wordPieceDecoder(func(token string) string { return " " + token }, false)}, nil
	}
	// fused is true after a Fuse or ByteLevel step. From then on the whole text counts as a single token, although a
	// Stream still passes it to later steps in pieces.
	fused := false
	for _, step := range d.flatten() {
		if fused && (step.Type != "Strip" || step.Stop > 0) {
			return nil, fmt.Errorf("the decoder %q is not supported after a Fuse or ByteLevel decoder", step.Type)
		}
		next, err := step.buildStep(fused)
		if err != nil {
			return nil, err
		}
		decoders = append(decoders, next)
		fused = fused || step.Type == "Fuse" || step.Type == "ByteLevel"
	}
	return decoders, nil
}

func (d *decoderSpec) buildStep(fused bool) (decoder, error) {
	switch d.Type {
	case "ByteLevel":
		return byteLevelDecoder, nil
	case "ByteFallback":
		return byteFallbackDecoder, nil
	case "Fuse":
		return eachToken(func(token string, _ bool) string { return token }), nil
	case "Strip":
		return func() stage { return d.strip(fused) }, nil
	case "WordPiece":
		return wordPieceDecoder(func(token string) string {
			if rest, ok := strings.CutPrefix(token, d.Prefix); ok {
				return rest
			}
			return " " + token
		}, d.Cleanup), nil
	case "Replace":
		p, err := d.Pattern.compile()
		return eachToken(func(token string, _ bool) string { return newText(token).replace(p, d.Content).s }), err
	case "Metaspace":
		scheme, err := d.metaspace()
		return eachToken(func(token string, first bool) string {
			if first && scheme != "never" {
				return strings.ReplaceAll(token, d.Replacement, "")
			}
			return strings.ReplaceAll(token, d.Replacement, " ")
		}), err
	}
	return nil, fmt.Errorf("the decoder %q is not supported", d.Type)
}

func eachToken(rewrite func(token string, first bool) string) decoder {
	return func() stage {
		first := true
		return func(tokens []string, _ bool) []string {
			for i := range tokens {
				tokens[i], first = rewrite(tokens[i], first), false
			}
			return tokens
		}
	}
}

// wordPieceDecoder returns a decoder that applies the given function to every token except the first, in order to join
// it to the preceding text. If cleanup is true, it also removes the space before punctuation and contractions.
func wordPieceDecoder(join func(string) string, cleanup bool) decoder {
	fixes := [][2]string{
		{" .", "."}, {" ?", "?"}, {" !", "!"}, {" ,", ","}, {" ' ", "'"}, {" n't", "n't"},
		{" 'm", "'m"}, {" do not", " don't"}, {" 's", "'s"}, {" 've", "'ve"}, {" 're", "'re"},
	}
	return eachToken(func(token string, first bool) string {
		if !first {
			token = join(token)
		}
		for i := 0; cleanup && i < len(fixes); i++ {
			token = strings.ReplaceAll(token, fixes[i][0], fixes[i][1])
		}
		return token
	})
}

// strip returns a stage that removes up to d.Start copies of d.Content from the start of each token, and up to d.Stop
// copies from its end.
func (d *decoderSpec) strip(fused bool) stage {
	left := d.Start
	return func(tokens []string, _ bool) []string {
		for i, token := range tokens {
			if !fused {
				left = d.Start
			}
			for ; left > 0 && d.Content != "" && strings.HasPrefix(token, d.Content); left-- {
				token = token[len(d.Content):]
			}
			if token != "" {
				left = 0
			}
			for right := d.Stop; right > 0 && d.Content != "" && strings.HasSuffix(token, d.Content); right-- {
				token = token[:len(token)-len(d.Content)]
			}
			tokens[i] = token
		}
		return tokens
	}
}

// byteLevelDecoder converts the characters of GPT-2's byte-level alphabet back to bytes, and decodes those as UTF-8.
// Each maximal invalid subsequence becomes one U+FFFD.
func byteLevelDecoder() stage {
	var pending []byte
	return func(tokens []string, final bool) []string {
		for _, token := range tokens {
			pending = appendTokenBytes(pending, token)
		}
		var out []byte
		for len(pending) > 0 && (final || utf8.FullRune(pending)) {
			r, n := utf8.DecodeRune(pending)
			for n < len(pending) && !utf8.FullRune(pending[:n+1]) {
				n++
			}
			out, pending = utf8.AppendRune(out, r), pending[n:]
		}
		return []string{string(out)}
	}
}

// appendTokenBytes appends the bytes that a byte-level token stands for. A token with characters outside GPT-2's
// byte-level alphabet, which an added token may have, is appended unchanged.
func appendTokenBytes(bytes []byte, token string) []byte {
	before := len(bytes)
	for _, r := range token {
		b, ok := runeByte(r)
		if !ok {
			return append(bytes[:before], token...)
		}
		bytes = append(bytes, b)
	}
	return bytes
}

// byteFallbackDecoder converts each run of byte tokens such as <0xC3> to text. If a run is not valid UTF-8, every byte
// in it becomes U+FFFD. The decoder therefore has to buffer a run until it ends.
func byteFallbackDecoder() stage {
	var pending []byte
	flush := func(out []string) []string {
		if !utf8.Valid(pending) {
			out = append(out, slices.Repeat([]string{"\uFFFD"}, len(pending))...)
		} else if len(pending) > 0 {
			out = append(out, string(pending))
		}
		pending = pending[:0]
		return out
	}
	return func(tokens []string, final bool) (out []string) {
		for _, token := range tokens {
			if len(token) == 6 && strings.HasPrefix(token, "<0x") && token[5] == '>' {
				if b, err := strconv.ParseUint(token[3:5], 16, 8); err == nil {
					pending = append(pending, byte(b))
					continue
				}
			}
			out = append(flush(out), token)
		}
		if final {
			out = flush(out)
		}
		return out
	}
}
