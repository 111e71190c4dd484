// Package jobtext turns the text of a job as lockstep stores it into a file for users.
//
// The stored text is job.Spec.Canonical, followed by a [defaults.Mark]. Its spelling cannot change: model files and
// checkpoints hash it, and workers of the previous release read it. A file for users states its version in a field,
// and means the same in YAML 1.1, which PyYAML reads, and in YAML 1.2.
package jobtext

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
)

// File returns a stored job as a file for users. A resolved job of 0.8 or earlier keeps its mark, because the field
// would resolve it again.
func File(stored []byte) []byte {
	mark := defaults.MarkOf(stored)
	if mark.Version == 0 || mark.Version > defaults.Newest || mark.EndsDefaults() {
		return Portable(stored)
	}

	table := mark.Version.Table()
	impliedEdition := fmt.Sprintf("edition: %d\n", table.Edition)
	text := fmt.Appendf(nil, "version: %q\n", mark.Version.Release())
	for line := range bytes.Lines(defaults.Unmarked(stored)) {
		if !table.NormalForm || string(line) != impliedEdition {
			text = append(text, line...)
		}
	}
	return Portable(append(bytes.TrimRight(text, "\n"), '\n'))
}

var (
	// token matches a comment, a quoted text, or a plain scalar with the colon that makes it a key.
	token = regexp.MustCompile(`#.*|"(?:[^"\\]|\\.)*"|[\w/.+-]+:?`)
	// literal matches the values other than text, as package job writes them.
	literal = regexp.MustCompile(`^(true|false|null|\.nan|-?\.inf|-?\d+(\.\d+)?(e[-+]\d+)?)$`)
	// numberLike matches the words that some reader takes for a number or a date, and a few more.
	numberLike = regexp.MustCompile(`^([\d.][\d_.eE+-]*|0[boxBOX][\da-fA-F_]+|\.(inf|Inf|INF|nan|NaN|NAN))$`)
	// keyword matches the booleans and nulls of YAML 1.1.
	keyword = regexp.MustCompile(`^([yYnN]|[yY]es|YES|[nN]o|NO|[oO]n|ON|[oO]ff|OFF|[tT]rue|TRUE|[fF]alse|FALSE|[nN]ull|NULL)$`)
	// unportable matches the characters that YAML 1.1 takes for line breaks, or refuses.
	unportable = regexp.MustCompile(`[\x{2028}\x{2029}\x{FEFF}\x{FFFE}\x{FFFF}]`)
)

// Portable respells the scalars that the two versions of YAML read differently, in text that package job has written.
// That package reads the same job from the result.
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
