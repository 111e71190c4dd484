package tokenizer

import (
	"encoding/binary"
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// charsmap is SentencePiece's precompiled normalizer. It is a double-array trie in the Darts-clone format, which maps
// each key to the offset of a NUL-terminated string in replacements.
type charsmap struct {
	units        []uint32
	replacements string
}

// newCharsmap decodes a precompiled_charsmap. The data consists of the size of the trie in bytes, the trie itself, and
// the replacement strings.
func newCharsmap(data []byte) (normalizer, error) {
	if len(data) == 0 {
		return chain(), nil
	}
	damaged := errors.New("the file is damaged: its normalizer has an invalid precompiled_charsmap. Download it again")
	if len(data) < 8 {
		return nil, damaged
	}
	size, data := uint64(binary.LittleEndian.Uint32(data)), data[4:]
	if size < 4 || size > uint64(len(data)) || !utf8.Valid(data[size:]) {
		return nil, damaged
	}
	m := charsmap{units: make([]uint32, size/4), replacements: string(data[size:])}
	for i := range m.units {
		m.units[i] = binary.LittleEndian.Uint32(data[4*i:])
	}
	return m.normalize, nil
}

// normalize applies the replacements in the same way as the Hugging Face tokenizers library, which differs from
// SentencePiece. A grapheme cluster of fewer than six bytes is replaced as a whole if any of its prefixes has a
// replacement. All other clusters are replaced rune by rune.
func (m charsmap) normalize(t text) text {
	b := newBuilder(len(t.s))
	for i := 0; i < len(t.s); {
		end := i + grapheme(t.s[i:])
		if s, ok := m.lookup(t.s[i:end]); ok && end-i < 6 {
			b.add(s, t.span(i, end))
			i = end
		}
		for i < end {
			next := i + runePrefix(t.s[i:], 1)
			s, _ := m.lookup(t.s[i:next])
			b.add(s, t.spans[i])
			i = next
		}
	}
	return b.text()
}

// lookup returns the replacement for the shortest prefix of key that is in the trie. If no prefix is in the trie, it
// returns key and false.
func (m charsmap) lookup(key string) (string, bool) {
	offset := func(unit uint32) uint32 { return unit >> 10 << (unit & (1 << 9) >> 6) }
	size, node := uint32(len(m.units)), offset(m.units[0])
	for i := 0; i < len(key) && key[i] != 0; i++ {
		node ^= uint32(key[i])
		if node >= size || m.units[node]&(1<<31|0xFF) != uint32(key[i]) {
			break
		}
		hasLeaf := m.units[node]&(1<<8) != 0
		node ^= offset(m.units[node])
		if hasLeaf && node < size {
			at := int(m.units[node] &^ (1 << 31))
			if at >= len(m.replacements) || !utf8.RuneStart(m.replacements[at]) {
				break
			}
			s, _, _ := strings.Cut(m.replacements[at:], "\x00")
			return s, true
		}
	}
	return key, false
}

// grapheme returns the length in bytes of the grapheme cluster at the start of s. It omits the rules of UAX #29 for
// Hangul, flags and emoji sequences. Those rules only form clusters of six bytes or more, which normalize handles rune
// by rune anyway.
func grapheme(s string) int {
	if strings.HasPrefix(s, "\r\n") {
		return 2
	}
	r, n := utf8.DecodeRuneInString(s)
	if unicode.IsControl(r) || r > unicode.MaxASCII && !extends(r) && unicode.In(r, unicode15.Cf, unicode15.Zl, unicode15.Zp) {
		return n
	}
	return n + run(s[n:], extends)
}

// extends reports whether r belongs to the grapheme cluster before it.
func extends(r rune) bool {
	const zeroWidthJoiner, thaiAm, laoAm, firstSkinTone, lastSkinTone = 0x200D, 0xE33, 0xEB3, 0x1F3FB, 0x1F3FF
	return r >= 0x300 && (unicode.In(r, unicode15.M, unicode15.Other_Grapheme_Extend) ||
		r == zeroWidthJoiner || r == thaiAm || r == laoAm || firstSkinTone <= r && r <= lastSkinTone)
}
