package textfile

import (
	"bytes"
	"encoding/json"
	"iter"
)

// members yields the names and the values of a valid JSON object in UTF-8, in order. Unlike
// json.Unmarshal it allocates only for names with escapes. Of other bytes it yields anything.
func members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for rest := object; ; {
			begin := bytes.IndexByte(rest, '"')
			if begin < 0 {
				return
			}
			end := stringEnd(rest, begin)
			if end >= len(rest) {
				return
			}
			name := unquote(rest[begin:end])
			rest = rest[end+bytes.IndexByte(rest[end:], ':')+1:]
			end = valueEnd(rest)
			if !yield(name, bytes.TrimSpace(rest[:end])) {
				return
			}
			rest = rest[end:]
		}
	}
}

// stringEnd returns the position after the valid string that opens at begin.
func stringEnd(text []byte, begin int) int {
	i := begin + 1
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

// valueEnd returns the position of the comma or brace that follows the valid value with which text begins.
func valueEnd(text []byte) int {
	for i, depth := 0, 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			i = stringEnd(text, i) - 1
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c == ',' || c == '}'):
			return i
		case c == '}' || c == ']':
			depth--
		}
	}
	return len(text)
}

// unquote returns the text of a valid JSON string.
func unquote(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // it is valid
	return []byte(text)
}
