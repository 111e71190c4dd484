package textfile

import "bytes"

// StandardJSON replaces NaN and Infinity, which Python writes although they are not valid JSON. NaN becomes null and an
// infinity becomes a string, so that both are read as they would be from CSV. The input is never modified, and is
// copied only if it contains such a value.
func StandardJSON(text []byte) []byte {
	if !bytes.Contains(text, []byte("NaN")) && !bytes.Contains(text, []byte("Infinity")) {
		return text
	}

	var out []byte
	copied := 0
	for i := 0; i < len(text); i++ {
		if text[i] == '"' {
			i = stringEnd(text, i) - 1
		} else if word, replacement := nonFinite(text[i:]); word != "" {
			out = append(out, text[copied:i]...)
			out = append(out, replacement...)
			copied = i + len(word)
			i = copied - 1
		}
	}

	if out == nil {
		return text
	}
	return append(out, text[copied:]...)
}

// nonFinite checks whether the text begins with NaN, Infinity or -Infinity. It returns that word and its valid JSON
// replacement, or two empty strings.
func nonFinite(text []byte) (word, replacement string) {
	switch {
	case bytes.HasPrefix(text, []byte("NaN")):
		return "NaN", "null"
	case bytes.HasPrefix(text, []byte("Infinity")):
		return "Infinity", `"inf"`
	case bytes.HasPrefix(text, []byte("-Infinity")):
		return "-Infinity", `"-inf"`
	}
	return "", ""
}
