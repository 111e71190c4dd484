package textfile

import "bytes"

// StandardJSON replaces the numbers that Python writes although JSON lacks them. NaN becomes null, and an infinity
// becomes a string, so both are read as in CSV. It never modifies text, and copies it only if it has such a number.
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

// nonFinite returns the NaN or infinity that text begins with, or "", and its replacement.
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
