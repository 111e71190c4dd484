// Package jobtext converts a job from the text that lockstep stores internally into a file for users.
//
// The stored text is the output of job.Spec.Canonical, followed by a comment with the job's version (a
// [defaults.Mark]). Its spelling cannot change, because model files and checkpoints hash it and workers of the previous
// release read it. A file for users states its version in a field instead. It also has the same meaning in YAML 1.1,
// which PyYAML reads, and in YAML 1.2.
package jobtext

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
)

// File converts the stored text of a job into a file for users, with a version field in place of the version comment. A
// job that release 0.8 or earlier has resolved keeps the comment, because the field would cause defaults to be applied
// again.
func File(stored []byte) []byte {
	mark := defaults.MarkOf(stored)
	if mark.Version == 0 || mark.Version > defaults.Newest || mark.EndsDefaults() {
		return Portable(stored)
	}

	table := mark.Version.Table()
	// Leave out an edition that resolving chooses again, so that it does not outlast a change to the file.
	implied := []string{fmt.Sprintf("edition: %d\n", edition.OutlierChannels.Since()), fmt.Sprintf("edition: %d\n", table.Edition)}
	text := fmt.Appendf(nil, "version: %q\n", mark.Version.Release())
	for line := range bytes.Lines(defaults.Unmarked(stored)) {
		if !table.NormalForm || !slices.Contains(implied, string(line)) {
			text = append(text, line...)
		}
	}
	text = append(bytes.TrimRight(text, "\n"), '\n')

	// Only the mark records that a resolved job was given no shared prefix, so the file must state it.
	if mark.Resolved && table.SharesPrefix && languageData.Match(text) && !bytes.Contains(text, []byte("\nshared_prefix:")) {
		text = append(text, "shared_prefix: false\n"...)
	}
	return Portable(text)
}

var (
	// languageData matches the data section of a resolved job for a language model, the only kind with a shared prefix.
	languageData = regexp.MustCompile(`(?m)^data: \{format: language[,}]`)
	// token matches a YAML comment, a quoted string, or a plain scalar together with the colon that makes it a key.
	token = regexp.MustCompile(`#.*|"(?:[^"\\]|\\.)*"|[\w/.+-]+:?`)
	// literal matches booleans, null and numbers, as package job writes them.
	literal = regexp.MustCompile(`^(true|false|null|\.nan|-?\.inf|-?\d+(\.\d+)?(e[-+]\d+)?)$`)
	// numberLike matches the plain scalars that some YAML parser reads as a number or a date. It also matches a few
	// harmless ones.
	numberLike = regexp.MustCompile(`^([\d.][\d_.eE+-]*|0[boxBOX][\da-fA-F_]+|\.(inf|Inf|INF|nan|NaN|NAN))$`)
	// keyword matches the booleans and nulls of YAML 1.1.
	keyword = regexp.MustCompile(`^([yYnN]|[yY]es|YES|[nN]o|NO|[oO]n|ON|[oO]ff|OFF|[tT]rue|TRUE|[fF]alse|FALSE|[nN]ull|NULL)$`)
	// unportable matches the characters that YAML 1.1 treats as line breaks or rejects.
	unportable = regexp.MustCompile(`[\x{2028}\x{2029}\x{FEFF}\x{FFFE}\x{FFFF}]`)
)

// Portable rewrites the scalars that YAML 1.1 and YAML 1.2 read differently, so that both read the same values. The
// text must have been written by package job, which parses the result into the same job.
func Portable(text []byte) []byte {
	return []byte(token.ReplaceAllStringFunc(string(text), portableToken))
}

func portableToken(token string) string {
	if token[0] == '#' || token[0] == '"' {
		return unportable.ReplaceAllStringFunc(token, func(s string) string { return fmt.Sprintf(`\u%04x`, []rune(s)[0]) })
	}

	word, isKey := strings.CutSuffix(token, ":")
	if !isKey && literal.MatchString(word) {
		if digits, exponent, _ := strings.Cut(word, "e"); exponent != "" && !strings.Contains(digits, ".") {
			return digits + ".0e" + exponent
		}
		return word
	}

	if numberLike.MatchString(word) || keyword.MatchString(word) {
		return `"` + word + `"` + token[len(word):]
	}
	return token
}
