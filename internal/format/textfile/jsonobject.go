package textfile

import (
	"bytes"
	"encoding/json"
	"iter"
)

// members yields the keys and raw values of a JSON object, in order. Unlike json.Unmarshal, it allocates only for keys
// with escapes. The object must be valid JSON in UTF-8, or else the results are unspecified.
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

// stringEnd returns the index just after the JSON string whose opening quote is at the index begin.
func stringEnd(text []byte, begin int) int {
	i := begin + 1
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

// valueEnd returns the index of the comma or closing brace that follows the first JSON value in the text.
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
	_ = json.Unmarshal(quoted, &text) // Ignore the error: the caller guarantees that the string is valid.
	return []byte(text)
}
