package core

import (
	"slices"
	"strings"
)

// Topic identifies the subject of a warning, so that the same problem in several splits is reported only once. A
// warning needs a topic only if its message differs between splits, because equal messages are merged anyway.
type Topic struct {
	// Kind is the same for all warnings that have the same cause and the same fix.
	Kind string
	// Amount describes how much of the split is affected, such as "3 rows". It may be empty.
	Amount string
}

// About records the topic of the warning w, by which it is later merged with the same warning from other splits. It
// stores the topic in the split's summary p, which may be nil, and returns w.
func About(p *Part, topic Topic, w Warning) Warning {
	if p == nil {
		return w
	}
	if p.notes.Topics == nil {
		p.notes.Topics = map[Warning]Topic{}
	}
	p.notes.Topics[w] = topic
	return w
}

// SplitWarnings appends the warnings of a dataset's splits to a list, and merges duplicates. If an earlier split had
// the same warning, the earlier message is extended to mention the later split too.
type SplitWarnings struct {
	list  *[]Warning
	first map[warningKey]*sharedWarning
}

// warningKey is the key by which equivalent warnings from different splits are merged.
type warningKey struct{ kind, field, message string }

type sharedWarning struct {
	Warning     // the warning as the first split reported it
	index   int // the warning's position in SplitWarnings.list
	split   string
	others  []string
}

// NewSplitWarnings returns a SplitWarnings that appends to list.
func NewSplitWarnings(list *[]Warning) *SplitWarnings {
	return &SplitWarnings{list: list, first: map[warningKey]*sharedWarning{}}
}

// Add adds a warning for the named split. topic may be the zero value.
func (s *SplitWarnings) Add(split string, topic Topic, w Warning) {
	key := warningKey{kind: topic.Kind}
	if topic.Kind == "" {
		key = warningKey{field: withoutSplit(w.Field), message: w.Message}
	}

	first := s.first[key]
	if first == nil {
		s.first[key] = &sharedWarning{Warning: w, index: len(*s.list), split: split}
	} else if first.split != split {
		first.extend(&(*s.list)[first.index], split, topic.Amount, w)
		return
	}
	if first == nil || !slices.Contains(*s.list, w) {
		*s.list = append(*s.list, w)
	}
}

// extend appends a note such as "(also in the test set)" to a warning that is already listed, because a later split has
// the same warning. It does nothing if the later warning adds no information.
func (f *sharedWarning) extend(listed *Warning, split, amount string, later Warning) {
	place := "in the " + split + " set"
	switch {
	case later.File != f.File && later.File != "":
		place = "in " + later.File
	case later == f.Warning, amount == "" && later.Field == f.Field:
		return // Both splits come from the same file, and the listed warning already covers that file.
	}
	if amount != "" {
		place += ": " + amount
	}

	if !slices.Contains(f.others, place) {
		f.others = append(f.others, place)
		listed.Message = f.Message + " (also " + strings.Join(f.others, "; ") + ")"
	}
}

// withoutSplit removes the prefix data.train, data.validation or data.test from the path of a job field.
func withoutSplit(field string) string {
	for _, split := range []string{"data.train", "data.validation", "data.test"} {
		if rest, ok := strings.CutPrefix(field, split); ok {
			return rest
		}
	}
	return field
}
