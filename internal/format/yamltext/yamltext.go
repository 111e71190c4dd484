// Package yamltext cleans up a YAML file as editors save it, so that a YAML parser can read it. It makes these changes:
//
//   - UTF-16 with a byte-order mark, which PowerShell writes, becomes UTF-8.
//   - A UTF-8 byte-order mark, which Notepad and Excel write, is removed.
//   - Windows line endings become line feeds.
//   - No-break spaces and other Unicode spaces, which are often copied from web pages and documents, become ASCII
//     spaces where they indent or separate tokens.
//
// Spaces between the words of a string, or inside quotes, are part of the string and are kept. Line and column numbers
// do not change, so parse errors point to the positions that an editor shows.
package yamltext

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Clean returns the contents of a YAML file with its encoding, line endings and spaces normalized. Bytes that are
// neither valid UTF-8 nor marked as UTF-16 are left unchanged.
func Clean(file []byte) []byte {
	file = bytes.TrimPrefix(file, []byte("\ufeff"))
	switch {
	case bytes.HasPrefix(file, []byte{0xff, 0xfe}):
		file = fromUTF16(file[2:], binary.LittleEndian)
	case bytes.HasPrefix(file, []byte{0xfe, 0xff}):
		file = fromUTF16(file[2:], binary.BigEndian)
	}
	file = bytes.ReplaceAll(file, []byte("\r\n"), []byte("\n"))
	file = bytes.ReplaceAll(file, []byte("\r"), []byte("\n"))
	if !bytes.ContainsFunc(file, isWide) {
		return file
	}
	return blanks(file)
}

func fromUTF16(file []byte, order binary.ByteOrder) []byte {
	units := make([]uint16, len(file)/2)
	for i := range units {
		units[i] = order.Uint16(file[2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}

// isWide reports whether r is a Unicode space other than the ASCII space.
func isWide(r rune) bool { return r != ' ' && unicode.Is(unicode15.Zs, r) }

// blanks replaces Unicode spaces with ASCII spaces where they are next to white space or YAML punctuation. It leaves
// quoted strings alone.
func blanks(text []byte) []byte {
	runes := []rune(string(text))
	if string(runes) != string(text) {
		return text // The text is not valid UTF-8, and converting it would lose bytes.
	}
	separates := func(i int) bool {
		return i < 0 || i >= len(runes) || unicode.IsSpace(runes[i]) || strings.ContainsRune(":,[]{}#", runes[i])
	}
	quote := rune(0) // quote is the character that opened the current quoted string, or 0 outside of quotes.
	for i := 0; i < len(runes); i++ {
		switch r := runes[i]; {
		case r == '\n' || r == quote:
			quote = 0
		case quote == '"' && r == '\\':
			i++ // Skip the escaped character, so that an escaped quote does not end the string.
		case quote != 0:
		case (r == '"' || r == '\'') && separates(i-1):
			quote = r
		case isWide(r) && (separates(i-1) || separates(i+1) || runes[i-1] == '-'):
			runes[i] = ' '
		}
	}
	return []byte(string(runes))
}
