// Package jobtext converts a job from the text that lockstep stores internally into a file for users.
//
// The stored text is the output of job.Spec.Canonical, followed by a comment that marks the job as resolved (a
// [defaults.Mark]). Its spelling cannot change, because model files and checkpoints hash it and workers of the previous
// release read it. A file for users has fields instead of the comment, because YAML tools drop comments. It also has the
// same meaning in YAML 1.1, which PyYAML reads, and in YAML 1.2.
package jobtext

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
)

// File converts the stored text of a resolved job into a file for users. A job that release 0.7 or older has stored has
// no mark, and gets none.
func File(stored []byte) []byte {
	var text []byte
	if mark := defaults.MarkOf(stored); mark.Resolved {
		text = fmt.Appendf(text, "version: %q\nresolved: true\n", mark.Version.Release())
	}
	for line := range bytes.Lines(stored) {
		if defaults.ParseMark(line).Version == 0 {
			text = append(text, line...)
		}
	}
	return Portable(text)
}

var (
	// literal matches booleans, null and numbers, as package job writes them.
	literal = regexp.MustCompile(`^(true|false|null|\.nan|-?\.inf|-?\d+(\.\d+)?(e[-+]\d+)?)$`)
	// numberLike matches the plain scalars that some YAML parser reads as a number or a date. It also matches a few
	// harmless ones.
	numberLike = regexp.MustCompile(`^([\d.][\d_.eE+-]*|0[boxBOX][\da-fA-F_]+|\.(inf|Inf|INF|nan|NaN|NAN))$`)
	// keyword matches the booleans and nulls of YAML 1.1.
	keyword = regexp.MustCompile(`^([yYnN]|[yY]es|YES|[nN]o|NO|[oO]n|ON|[oO]ff|OFF|[tT]rue|TRUE|[fF]alse|FALSE|[nN]ull|NULL)$`)
	// escaper escapes the characters that YAML 1.1 treats as line breaks or rejects.
	escaper = strings.NewReplacer("\u2028", `\u2028`, "\u2029", `\u2029`, "\ufeff", `\ufeff`, "\ufffe", `\ufffe`, "\uffff", `\uffff`)
)

// Portable respells the scalars that YAML 1.1 and YAML 1.2 read differently, so that both read the same values. The
// text must have been written by package job, which parses the result into the same job.
func Portable(text []byte) []byte {
	var out []byte
	for rest := string(text); rest != ""; {
		token := rest[:tokenLength(rest)]
		rest = rest[len(token):]
		if token[0] == '#' || token[0] == '"' {
			out = append(out, escaper.Replace(token)...)
		} else {
			out = append(out, portableScalar(token, strings.HasPrefix(rest, ":"))...)
		}
	}
	return out
}

// tokenLength returns the length of the comment, quoted string or plain scalar with which a text begins. It returns 1
// if the text begins with anything else.
func tokenLength(text string) int {
	switch text[0] {
	case '#':
		comment, _, _ := strings.Cut(text, "\n")
		return len(comment)
	case '"':
		end := 1
		for end < len(text) && text[end] != '"' {
			if text[end] == '\\' {
				end++
			}
			end++
		}
		return min(end+1, len(text))
	}
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_/.+-"
	return max(len(text)-len(strings.TrimLeft(text, plain)), 1)
}

func portableScalar(word string, isKey bool) string {
	if !isKey && literal.MatchString(word) {
		if digits, exponent, _ := strings.Cut(word, "e"); exponent != "" && !strings.Contains(digits, ".") {
			return digits + ".0e" + exponent
		}
		return word
	}

	if numberLike.MatchString(word) || keyword.MatchString(word) {
		return `"` + word + `"`
	}
	return word
}
