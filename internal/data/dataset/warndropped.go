package dataset

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// warnDropped adds warnings about the rows that the setting "missing: drop" leaves out. For each file, it reports how
// many rows are dropped from all splits together, and which classes disappear entirely.
func warnDropped(s *Summary, o *CSV) {
	var done []string
	for _, first := range s.Parts() {
		if slices.Contains(done, first.File) {
			continue
		}
		done = append(done, first.File)
		var kept, dropped int64
		columns, classes := map[string]int64{}, map[string]int64{}
		for _, p := range s.Parts() {
			if p.File != first.File {
				continue
			}
			kept += p.Records
			for _, c := range core.NotesOf(p).Dropped {
				dropped += c.Count
				columns[c.Name] += c.Count
			}
			for class, n := range core.NotesOf(p).DroppedClasses {
				classes[class] += n
			}
		}
		if dropped > 0 {
			warnDroppedRows(s, o, first.File, columns, dropped, kept+dropped)
		}
		if len(classes) > 0 {
			warnDroppedClasses(s, tables.WithDefaults(o), first.File, classes)
		}
	}
}

func warnDroppedRows(s *Summary, o *CSV, file string, columns map[string]int64, dropped, rows int64) {
	worst := tables.ByCount(columns)
	if o.SkipUnlabeled && len(worst) == 1 && tables.IsTarget(o, worst[0].Name) {
		w := warningf("skip_unlabeled", file, "%d of %d rows lack a value in column %q, where -1 means no label, so such rows are left out; if -1 is a class, use %s",
			dropped, rows, worst[0].Name, remedy.Set("data.skip_unlabeled", false))
		w.Kind = finding.Unlabeled
		s.Warnings = append(s.Warnings, w)
		return
	}

	advice := fmt.Sprintf("use %s, or %s", remedy.Set("data.missing", "mean"), remedy.Column(worst[0].Name, "ignore"))
	if tables.IsTarget(o, worst[0].Name) || worst[0].Name == o.Weight {
		advice = "fill in the values to use these rows"
	}
	cause := fmt.Sprintf("column %q has no value", worst[0].Name)
	if len(worst) > 1 {
		cause = "a column has no value: " + tables.ListCounts(worst)
	}
	addWarning(s, "missing", file, "%d of %d rows are left out because %s; %s", dropped, rows, cause, advice)
}

func warnDroppedClasses(s *Summary, o *CSV, file string, classes map[string]int64) {
	var lost []Count
	for _, c := range tables.ByCount(classes) {
		if slices.Contains(o.MissingWords, c.Name) {
			addWarning(s, "missing_words", file, `the target is %q in %s, which counts as missing; if it is a class, use %s`,
				c.Name, wording.Plural(int(c.Count), "row"), remedy.Set("data.missing_words", []string{""}))
		} else {
			lost = append(lost, c)
		}
	}
	if len(lost) > 0 {
		addWarning(s, "missing", file, "whole classes are left out, so the model never predicts them: %s; use %s, or fill in their values",
			tables.ListCounts(lost), remedy.Set("data.missing", "mean"))
	}
}
