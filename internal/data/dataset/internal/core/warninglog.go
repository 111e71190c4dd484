package core

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// These constants limit how many warnings a WarningLog keeps, both in total and for each job field.
const (
	maxWarnings         = 10
	maxWarningsPerField = 3
)

// A column that was never missing in training gets a warning if it is missing in most of the new records. It also gets
// one if it is missing in at least minGaps records that make up at least minGapFraction of all records.
const (
	minGaps        = 10
	minGapFraction = 0.1
)

// MinEmptiedFraction is the fraction of new records in which a column must be missing to cause a warning, if the model
// does not record that the column was always filled in training. It is high because such a column may always have been
// sparse.
//
// The fraction applies twice. A record is flagged if this fraction of the records so far lacks the value, and the
// summary shows the warning only if this fraction of all records had been read by then. A column with enough missing
// values is therefore always reported if it is 90% empty, and never if it is less than 81% empty.
const MinEmptiedFraction = 0.9

// WarningLog collects the warnings of many records. It keeps the first three warnings for each column, and at most ten
// in total. Further warnings are only counted. The zero value is an empty log.
//
// A few missing values are normal, so they are not reported one by one. If many records lack a value that every
// training record had, for example after a failed join, a single warning reports the column and the number of those
// records.
type WarningLog struct {
	kept     []Warning
	perField map[string]int
	omitted  int
	records  int
	// gaps counts, for each job field, the records that lack a value which every training record had (warnings of kind
	// NewGap).
	gaps      map[string]int
	firstGaps []Warning // the first NewGap warning for each field
	// emptied holds, for each job field, the latest warning that its column is missing in nearly all rows so far.
	emptied map[string]numberedWarning
}

// numberedWarning is a warning with the number of its record.
type numberedWarning struct {
	Warning
	record int
}

// Add adds the warnings of one record. Call it for every record, including those without warnings, because the log also
// counts the records.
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

// emptiedColumns returns one warning for each column whose value is missing in many records.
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
		w.Message += ", but was never missing in training, so these predictions are unreliable; fill it in, or train on data in which it is sometimes missing"
		all = append(all, w)
	}

	for _, field := range slices.Sorted(maps.Keys(l.emptied)) {
		// Report the column only if it was still mostly missing near the end of the records. Otherwise only the
		// beginning of the file lacks it.
		if w := l.emptied[field]; float64(w.record) >= MinEmptiedFraction*float64(l.records) {
			w.Line = 0
			all = append(all, w.Warning)
		}
	}
	return all
}

// Warnings returns the warnings about frequently missing columns, followed by the other warnings that were kept. If any
// warnings were omitted, a final one reports how many.
func (l *WarningLog) Warnings() []Warning {
	out, omitted := append(l.emptiedColumns(), l.kept...), l.omitted
	if len(out) > maxWarnings {
		omitted += len(out) - maxWarnings
		out = out[:maxWarnings]
	}
	if omitted > 0 {
		more := Warning{Field: "data", File: out[0].File, Message: wording.Plural(omitted, "more warning") + " not shown"}
		if slices.ContainsFunc(out, func(w Warning) bool { return w.File != more.File }) {
			more.File = "" // The records come from several files, as in a folder of texts.
		}
		out = append(out, more)
	}
	return out
}

// MostlyUnknown returns a message if more than half of the tokens are unknown, or "".
func MostlyUnknown(unknown, tokens int64) string {
	if 2*unknown <= tokens {
		return ""
	}
	return fmt.Sprintf("the vocabulary lacks %d of %s; unless the text consists of names, check its language and encoding", unknown, wording.Plural(int(tokens), "token"))
}
