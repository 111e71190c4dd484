package dataset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
)

// dropClass counts the current row, which is dropped, for its class.
func (c *csvCoder) dropClass() {
	target := &c.targets[0]
	class := c.rows.field(target.at)
	if c.seen == nil || c.masked || target.Type != colCategory || class == "" || len(c.droppedClasses) > mostClasses {
		return
	}
	if !c.encode(target, encoder.Value{Text: class}).Invalid {
		return
	}
	if c.droppedClasses == nil {
		c.droppedClasses = map[string]int64{}
	}
	c.droppedClasses[strings.Clone(class)]++
}

// warnDropped states, for each file, how many rows missing: drop leaves out of its splits, and
// which classes are lost with them.
func (s *Summary) warnDropped(spec Spec) {
	o, ok := spec.Options.(*CSV)
	if !ok {
		return
	}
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
			for _, c := range p.dropped {
				dropped += c.Count
				columns[c.Name] += c.Count
			}
			for class, n := range p.droppedClasses {
				classes[class] += n
			}
		}
		if dropped > 0 {
			s.warnDroppedRows(o, first.File, columns, dropped, kept+dropped)
		}
		if len(classes) > 0 {
			s.warnDroppedClasses(o.withDefaults(), first.File, classes)
		}
	}
}

func (s *Summary) warnDroppedRows(o *CSV, file string, columns map[string]int64, dropped, rows int64) {
	worst := byCount(columns)
	remedy := fmt.Sprintf("set missing: mean, or columns.%s: ignore", worst[0].Name)
	if o.isTarget(worst[0].Name) || worst[0].Name == o.Weight {
		remedy = "fill in the values to use these rows"
	}
	cause := fmt.Sprintf("column %q has no value", worst[0].Name)
	if len(worst) > 1 {
		cause = "a column has no value: " + listCounts(worst)
	}
	s.add("missing", file, "%d of %d rows are left out as %s; %s", dropped, rows, cause, remedy)
}

func (s *Summary) warnDroppedClasses(o *CSV, file string, classes map[string]int64) {
	var lost []Count
	for _, c := range byCount(classes) {
		if slices.Contains(o.MissingWords, c.Name) {
			s.add("missing_words", file, `the target is %q in %s, which counts as missing; if it is a class, set missing_words: [""]`, c.Name, plural(int(c.Count), "row"))
		} else {
			lost = append(lost, c)
		}
	}
	if len(lost) > 0 {
		s.add("missing", file, "whole classes are left out, so the model never predicts them: %s; set missing: mean, or fill in their values", listCounts(lost))
	}
}

// byCount returns the most frequent names, the most frequent first.
func byCount(counts map[string]int64) []Count {
	names := sortedKeys(counts)
	numbers := make([]int64, len(names))
	for i, name := range names {
		numbers[i] = counts[name]
	}
	return frequent(names, numbers)
}

// listCounts lists names with their numbers of rows.
func listCounts(counts []Count) string {
	list := make([]string, len(counts))
	for i, c := range counts {
		list[i] = fmt.Sprintf("%q (%s)", clip(c.Name), plural(int(c.Count), "row"))
	}
	if len(list) == mostWords {
		list = append(list, "…")
	}
	return strings.Join(list, ", ")
}
