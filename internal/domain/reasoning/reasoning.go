// Package reasoning knows how language models mark the thinking block before an answer. Chat templates and the scores
// of answers share it.
package reasoning

import "strings"

// Marks delimit a thinking block.
type Marks struct {
	Start, End string
	Gap        string // between End and the answer
}

// MarksIn returns the marks of Gemma 4 if a text has one of them, and otherwise the usual ones.
func MarksIn(text string) Marks {
	if gemma := (Marks{"<|channel>thought", "<channel|>", ""}); strings.Contains(text, gemma.Start) || strings.Contains(text, gemma.End) {
		return gemma
	}
	return Marks{"<think>", "</think>", "\n\n"}
}

// Strip returns what follows the thinking block of a generated answer; nothing if the block never ends.
// prompt is the end of the text before the answer, which may have opened the block, or "".
func Strip(prompt, answer string) string {
	if start := MarksIn(prompt).Start; strings.HasSuffix(strings.TrimSpace(prompt), start) {
		answer = start + answer
	}
	marks := MarksIn(answer)
	if _, rest, ended := strings.Cut(answer, marks.End); ended || strings.HasPrefix(strings.TrimSpace(answer), marks.Start) {
		return strings.TrimLeft(rest, "\n")
	}
	return answer
}
