// Package yamltext turns a YAML file as editors save it into text that a YAML parser
// reads. It changes
//
//	UTF-16 with a byte-order mark   to UTF-8: what PowerShell writes
//	a byte-order mark               to nothing: what Notepad and Excel write
//	line ends of Windows            to line feeds
//	no-break and other wide spaces  to blanks, where they indent or separate: what is
//	                                copied from web pages and documents
//
// Spaces between two words of a text, or in quotes, belong to the text and stay. Lines
// and columns stay the same, so that errors have the places that an editor shows.
package yamltext

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Clean returns the text of a file for a parser. Bytes that are neither UTF-8 nor
// marked as UTF-16 stay as they are.
func Clean(file []byte) []byte {
	switch {
	case bytes.HasPrefix(file, []byte{0xff, 0xfe}):
		file = fromUTF16(file[2:], binary.LittleEndian)
	case bytes.HasPrefix(file, []byte{0xfe, 0xff}):
		file = fromUTF16(file[2:], binary.BigEndian)
	default:
		file = bytes.TrimPrefix(file, []byte("\ufeff"))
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

// isWide reports a space that is not a blank.
func isWide(r rune) bool { return r != ' ' && unicode.Is(unicode15.Zs, r) }

// blanks replaces wide spaces beside blanks, line ends and the signs of YAML, but not
// in quotes.
func blanks(text []byte) []byte {
	runes := []rune(string(text))
	if string(runes) != string(text) {
		return text // not UTF-8
	}
	separates := func(i int) bool {
		return i < 0 || i >= len(runes) || unicode.IsSpace(runes[i]) || strings.ContainsRune(":,[]{}#", runes[i])
	}
	quote := rune(0) // the open one
	for i := 0; i < len(runes); i++ {
		switch r := runes[i]; {
		case r == '\n' || r == quote:
			quote = 0
		case quote == '"' && r == '\\':
			i++ // the next character is part of the text, a quote too
		case quote != 0:
		case (r == '"' || r == '\'') && separates(i-1):
			quote = r
		case isWide(r) && (separates(i-1) || separates(i+1) || runes[i-1] == '-'):
			runes[i] = ' '
		}
	}
	return []byte(string(runes))
}
