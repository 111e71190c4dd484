// Package reasoning recognizes the markers with which language models delimit the thinking block before an answer. It
// is used both by chat templates and for scoring answers.
package reasoning

import "strings"

// Marks holds the markers with which a language model opens and closes the reasoning before its answer, such as <think>
// and </think>.
type Marks struct {
	Start, End string
	Gap        string // the text between the End marker and the answer
}

// MarksIn returns the thinking markers of Gemma 4 if the text contains one of them. Otherwise it returns the usual
// <think> and </think>.
func MarksIn(text string) Marks {
	if gemma := (Marks{"<|channel>thought", "<channel|>", ""}); strings.Contains(text, gemma.Start) || strings.Contains(text, gemma.End) {
		return gemma
	}
	return Marks{"<think>", "</think>", "\n\n"}
}

// Strip removes the thinking block from a generated answer. It returns "" if the block never ends. The prompt is the
// end of the text before the answer, and may be empty. It is needed because the block may already have been opened
// there.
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
