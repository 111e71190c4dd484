package core

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

// The bounds of a WarningLog.
const (
	maxWarnings         = 10
	maxWarningsPerField = 3
)

// A column counts as emptied if most records lack it, or at least this number and this fraction of them.
const (
	minGaps        = 10
	minGapFraction = 0.1
)

// MinEmptiedFraction is the fraction of new records that must lack a column for a warning, unless the model proves that
// the column was always filled. It is high because such a column may always have been sparse.
const MinEmptiedFraction = 0.9

// WarningLog collects the warnings of many records. It keeps the first three of each column, ten
// in all, and counts the rest. The zero value is empty.
//
// A few missing values are normal. If many records lack a value that every training record had, as after
// a failed join, one warning names the column and counts them.
type WarningLog struct {
	kept      []Warning
	perField  map[string]int
	omitted   int
	records   int
	gaps      map[string]int             // the number of warnings of kind NewGap, by field
	firstGaps []Warning                  // the first of them for each field
	emptied   map[string]numberedWarning // the latest warning of kind Emptied, by field
}

// numberedWarning is a warning with the number of its record.
type numberedWarning struct {
	Warning
	record int
}

// Add adds the warnings of a record. Call it once for each record, even if that has none.
func (l *WarningLog) Add(warnings ...Warning) {
	l.records++
	for _, w := range warnings {
		if w.Kind == finding.NewGap {
			l.addGap(w)
			continue
		}
		if w.Kind == finding.Emptied {
			if l.emptied == nil {
				l.emptied = map[string]numberedWarning{}
			}
			l.emptied[w.Field] = numberedWarning{w, l.records}
			continue
		}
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

func (l *WarningLog) addGap(w Warning) {
	if l.gaps == nil {
		l.gaps = map[string]int{}
	}
	if l.gaps[w.Field] == 0 {
		l.firstGaps = append(l.firstGaps, w)
	}
	l.gaps[w.Field]++
}

// emptiedColumns returns a warning for each column that many records lack.
func (l *WarningLog) emptiedColumns() (all []Warning) {
	for _, w := range l.firstGaps {
		n := l.gaps[w.Field]
		most := 2*n > l.records
		many := n >= minGaps && float64(n) >= minGapFraction*float64(l.records)
		if !most && !many {
			continue
		}

		w.Line = 0
		w.Message = fmt.Sprintf("column %q is missing in %d of %s", finding.At(w.Field).Column, n, wording.Plural(l.records, "row"))
		if l.records == 1 {
			w.Message = fmt.Sprintf("column %q is missing in the only row", finding.At(w.Field).Column)
		}
		w.Message += ", but in no training row, so these predictions are unreliable; fill it in, or train on rows with such gaps"
		all = append(all, w)
	}

	for _, field := range slices.Sorted(maps.Keys(l.emptied)) {
		// If the latest warning came early, only the beginning of the file is empty.
		if w := l.emptied[field]; float64(w.record) >= MinEmptiedFraction*float64(l.records) {
			w.Line = 0
			all = append(all, w.Warning)
		}
	}
	return all
}

// Warnings returns the warnings of emptied columns and those that were kept, then one that counts the others, if any.
func (l *WarningLog) Warnings() []Warning {
	out, omitted := append(l.emptiedColumns(), l.kept...), l.omitted
	if len(out) > maxWarnings {
		omitted += len(out) - maxWarnings
		out = out[:maxWarnings]
	}
	if omitted > 0 {
		out = append(out, Warning{Field: "data", File: out[0].File, Message: wording.Plural(omitted, "more warning") + " not shown"})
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
