package dataset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// From these shares on, something is suspicious.
const (
	manyCut     = 0.01 // of the texts
	manyUnknown = 0.2  // of the tokens
)

// conclude completes a summary: what a model has to beat, and what is suspicious in each
// split and between them.
func (s *Summary) conclude(spec Spec, m *shard.Manifest) {
	if len(m.Input.Targets) > 0 || len(m.Fit.Target) > 1 {
		s.Baselines = s.columnBaselines()
	} else {
		s.Baseline = s.baseline()
	}
	s.Warnings = []Warning{}
	for _, p := range s.Parts() {
		for _, w := range p.warnings {
			if !slices.Contains(s.Warnings, w) { // both splits may be of one file
				s.Warnings = append(s.Warnings, w)
			}
		}
	}
	s.warnDropped(spec)
	splitFolders := s.warnSplitFolders(spec)
	s.warnText(m.Planes[max(slices.IndexFunc(m.Planes, func(p shard.Plane) bool { return p.Variable }), 0)].Count)
	s.warnClasses()
	s.warnFew()
	for name, p := range s.Parts() {
		if !p.trained {
			s.compareColumns(name, p)
			if !splitFolders {
				s.compareClasses(name, p, spec)
			}
			s.compareRecords(name, p, spec)
		}
	}
}

func (s *Summary) add(field, file, format string, args ...any) {
	s.Warnings = append(s.Warnings, Warning{Field: "data." + field, File: file, Message: fmt.Sprintf(format, args...)})
}

// warnText warns of texts of which a network sees little.
func (s *Summary) warnText(length int) {
	var all PartText
	for _, p := range s.Parts() {
		t := p.Text
		if t == nil {
			return
		}
		all.Texts, all.Cut, all.Longest = all.Texts+t.Texts, all.Cut+t.Cut, max(all.Longest, t.Longest)
		if float64(t.Unknown) > manyUnknown*float64(t.Tokens) {
			s.add("vocabulary", p.File, "%d of %d tokens are not in the vocabulary; raise vocabulary, or train on texts like these", t.Unknown, t.Tokens)
		}
	}
	if float64(all.Cut) > manyCut*float64(all.Texts) {
		s.add("length", s.Train.File, "%d of %d texts have more than %d tokens and are cut, the longest has %d; set length: %d to read all",
			all.Cut, all.Texts, length, all.Longest, all.Longest)
	}
}

// warnClasses warns of classes with too few training records to learn from, and of a target
// that is always the same.
func (s *Summary) warnClasses() {
	var rare []string
	for _, c := range s.Train.Classes {
		if c.Count < leastRows {
			rare = append(rare, fmt.Sprintf("%q has %d", c.Name, c.Count))
		}
		if c.Count == s.Train.Records {
			s.add("train", s.Train.File, "all records have the class %q, so that there is nothing to learn; add records of others", c.Name)
			return
		}
	}
	if t := s.Train.target(); t != nil && t.Low != nil && *t.Low == *t.High {
		s.add("target", s.Train.File, "is %v in all records, so that there is nothing to learn; is it the right column?", *t.Low)
	}
	if len(rare) == 0 {
		return
	}
	list := strings.Join(rare[:min(len(rare), 3)], ", ")
	if len(rare) > 3 {
		list += fmt.Sprintf(" and %d more", len(rare)-3)
	}
	s.add("train", s.Train.File, "few records of a class: %s; add some, or leave the class out", list)
}

// warnFew warns of results that say little, as they are of few records.
func (s *Summary) warnFew() {
	for name, p := range s.Parts() {
		if !p.trained && p.Records < leastRows {
			s.add(name, p.File, "has only %s in this set, so that its results are a matter of chance; add some, or set aside a larger fraction", plural(int(p.Records), "record"))
		}
	}
}
