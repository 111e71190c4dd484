package core

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

// The bounds of a WarningLog.
const (
	maxWarnings         = 10
	maxWarningsPerField = 3
)

// WarningLog collects the warnings of many records. It keeps the first three of each column, ten
// in all, and counts the rest. The zero value is empty.
type WarningLog struct {
	kept     []Warning
	perField map[string]int
	omitted  int
}

// Add adds the warnings of a record.
func (l *WarningLog) Add(warnings ...Warning) {
	for _, w := range warnings {
		if len(l.kept) == maxWarnings || l.perField[w.Field] == maxWarningsPerField || slices.Contains(l.kept, w) {
			l.omitted++
			continue
		}
		if l.perField == nil {
			l.perField = map[string]int{}
		}
		l.perField[w.Field]++
		l.kept = append(l.kept, w)
	}
}

// Warnings returns the warnings that were kept, then one that counts the others, if any.
func (l *WarningLog) Warnings() []Warning {
	out := slices.Clone(l.kept)
	if l.omitted > 0 {
		out = append(out, Warning{Field: "data", File: out[0].File, Message: wording.Plural(l.omitted, "more warning") + " not shown"})
	}
	return out
}

// MostlyUnknown returns a message if more than half of the tokens are unknown, or "".
func MostlyUnknown(unknown, tokens int64) string {
	if 2*unknown <= tokens {
		return ""
	}
	return fmt.Sprintf("%d of %d tokens are not in the vocabulary; unless they are names, check the language and encoding of the text", unknown, tokens)
}
