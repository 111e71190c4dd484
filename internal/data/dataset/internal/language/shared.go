package language

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

const (
	// sharedPercent is the percentage of the training conversations that must share a setting for the model to keep it.
	sharedPercent = 90
	// maxVariants is the number of distinct values that a variants counter holds in memory.
	maxVariants = 64
)

// sharedSettings finds the system message and the template arguments that nearly all training conversations share. The
// model keeps them as its defaults, because it has hardly learned how to answer without them.
type sharedSettings struct {
	systems, arguments variants
}

func (s *sharedSettings) add(x *parsedRecord, markup chatMarkup) {
	system := x.System()
	if x.formatted {
		system = markup.System(x.example)
	}
	s.systems.add(system)
	s.arguments.add(string(x.Arguments))
}

// under returns the system message and the template arguments that a model keeps under a version of data.rules. Each is
// "" if there is none.
func (s *sharedSettings) under(version rules.Version) (system, arguments string) {
	if !version.ToleratesStrayChats() {
		return s.systems.unanimous(), s.arguments.unanimous()
	}
	return s.systems.dominant(normalSpacing), s.arguments.dominant(normalJSON)
}

// hasStrays reports whether a few conversations would make a model forget a setting under the default data.rules.
func (s *sharedSettings) hasStrays() bool {
	system, arguments := s.under(rules.CleanedChats)
	oldSystem, oldArguments := s.under(rules.Default)
	return system != oldSystem || arguments != oldArguments
}

func normalSpacing(text string) string { return strings.Join(strings.Fields(text), " ") }

// normalJSON returns a JSON value with sorted keys and without white space.
func normalJSON(text string) string {
	var parsed any
	if json.Unmarshal([]byte(text), &parsed) != nil {
		return text
	}
	normal, _ := json.Marshal(parsed) // Marshaling cannot fail, because the value was parsed from JSON.
	return string(normal)
}

// variants counts the values of one setting in bounded memory, with the Misra-Gries algorithm. The counts are exact if
// there are at most maxVariants distinct values. Otherwise a count is too low by at most one for every maxVariants
// conversations that have another value.
type variants struct {
	counts map[string]int64
	total  int64
}

func (v *variants) add(value string) {
	if v.counts == nil {
		v.counts = map[string]int64{}
	}
	v.total++
	v.counts[value]++
	if len(v.counts) <= maxVariants {
		return
	}

	for other := range v.counts {
		v.counts[other]--
		if v.counts[other] == 0 {
			delete(v.counts, other)
		}
	}
}

// unanimous returns the value that all conversations have, or "" if they differ.
func (v *variants) unanimous() string {
	for value, count := range v.counts {
		if count == v.total {
			return value
		}
	}
	return ""
}

// dominant returns the most frequent spelling of the value that at least sharedPercent of the conversations have, or ""
// if there is no such value. Spellings count as one value if they have the same normal form.
func (v *variants) dominant(normal func(string) string) (best string) {
	totals := map[string]int64{}
	for spelling, count := range v.counts {
		totals[normal(spelling)] += count
	}

	var bestCount int64
	for _, spelling := range slices.Sorted(maps.Keys(v.counts)) {
		if 100*totals[normal(spelling)] >= sharedPercent*v.total && v.counts[spelling] > bestCount {
			best, bestCount = spelling, v.counts[spelling]
		}
	}
	return best
}
