package core

import (
	"slices"
	"strings"
)

// Topic says what a warning is about, so that all splits that have it share one warning. Only a warning whose
// message differs between splits needs one.
type Topic struct {
	// Kind is equal for warnings with one cause and one remedy.
	Kind string
	// Amount says how much of the split is affected, such as "3 rows". It may be "".
	Amount string
}

// About records the topic of a warning of a split, and returns the warning. p may be nil.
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

// SplitWarnings appends the warnings of a dataset's splits to a list. If an earlier split has had the same warning,
// that one names the later split too.
type SplitWarnings struct {
	list  *[]Warning
	first map[warningKey]*sharedWarning
}

// warningKey is equal for warnings that say the same of different splits.
type warningKey struct{ kind, field, message string }

type sharedWarning struct {
	Warning     // as the first split has it
	index   int // in the list
	split   string
	others  []string
}

// NewSplitWarnings returns a SplitWarnings that appends to list.
func NewSplitWarnings(list *[]Warning) *SplitWarnings {
	return &SplitWarnings{list: list, first: map[warningKey]*sharedWarning{}}
}

// Add adds a warning of the split with this name. The topic may be zero.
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

// extend makes the listed warning mention a later one, unless that says nothing new.
func (f *sharedWarning) extend(listed *Warning, split, amount string, later Warning) {
	place := "in the " + split + " set"
	switch {
	case later.File != f.File && later.File != "":
		place = "in " + later.File
	case later == f.Warning, amount == "" && later.Field == f.Field:
		return // it is about the file that both splits are from
	}
	if amount != "" {
		place += ": " + amount
	}

	if !slices.Contains(f.others, place) {
		f.others = append(f.others, place)
		listed.Message = f.Message + " (also " + strings.Join(f.others, "; ") + ")"
	}
}

// withoutSplit returns a field of the job without the name of the split that it belongs to.
func withoutSplit(field string) string {
	for _, split := range []string{"data.train", "data.validation", "data.test"} {
		if rest, ok := strings.CutPrefix(field, split); ok {
			return rest
		}
	}
	return field
}
