package runs

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"
)

// This file selects the settings that a list of runs shows and filters by. settings.go gives them their names.

// These limits keep the lists of runs small and quick, because the job file of a large model may have megabytes.
const (
	maxListedSection = 16 << 10 // bytes in one top-level field of the job file
	maxListedValue   = 200      // bytes in the value of one setting
	maxListedLayers  = 40       // settings of the model's layers
	maxCachedFields  = 512      // top-level fields whose settings a lister keeps
)

// lister reads the settings of many runs. Parsing a job file takes much longer than reading the rest of a run, but most
// runs share most of their top-level fields, so a lister parses each distinct field only once. It is safe for
// concurrent use.
type lister struct {
	kinds

	mu     sync.Mutex                   // guards the field below
	parsed map[string]map[string]string // the settings in a top-level field, keyed by the text of that field
}

func newLister() *lister {
	return &lister{kinds: newKinds(), parsed: map[string]map[string]string{}}
}

// parse returns the settings in one top-level field of a job file. The caller must not modify them.
func (l *lister) parse(field []byte) map[string]string {
	l.mu.Lock()
	settings, ok := l.parsed[string(field)]
	l.mu.Unlock()
	if ok {
		return settings
	}

	settings, _ = l.settings(field) // Ignore the error, so that a run with a damaged job file is still listed.

	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.parsed) >= maxCachedFields {
		clear(l.parsed)
	}
	l.parsed[string(field)] = settings
	return settings
}

// topLevelFields splits a job file into its top-level fields and comments. Indented lines, blank lines and the items of a
// list belong to the field before them.
func topLevelFields(file []byte) (fields [][]byte) {
	start, end := 0, 0
	for line := range bytes.Lines(file) {
		if end > 0 && !strings.ContainsRune(" \t\r\n-", rune(line[0])) {
			fields, start = append(fields, file[start:end]), end
		}
		end += len(line)
	}
	return append(fields, file[start:])
}

// listedFields returns the top-level fields of a job file from which a list takes the run's settings. They quote no
// training data.
func listedFields(file []byte) [][]byte {
	return slices.DeleteFunc(topLevelFields(RedactJobFile(file)), func(field []byte) bool { return len(field) > maxListedSection })
}

// listed returns the settings that lists show for a run, and the sorted names of those that the user or a search has
// overridden. It leaves out the columns of a table and the layers of a large model, unless they were overridden.
func (l *lister) listed(file []byte, overrides []string) (settings map[string]string, overridden []string) {
	all := map[string]string{}
	for _, field := range listedFields(file) {
		maps.Copy(all, l.parse(field))
	}
	addOmitted(all)

	for _, override := range overrides {
		path, value, _ := strings.Cut(override, "=")
		name, before := l.name(path), len(overridden)
		for other := range all {
			// If the name is a setting itself, as "optimizer" is, then the settings below it merely follow from it.
			if other == name || all[name] == "" && isBelow(other, name) {
				overridden = append(overridden, other)
			}
		}
		if len(overridden) == before {
			all[name], overridden = value, append(overridden, name)
		}
	}
	overridden = slices.Compact(slices.Sorted(slices.Values(overridden)))

	layers := 0
	for name := range all {
		if isBelow(name, "model") {
			layers++
		}
	}
	maps.DeleteFunc(all, func(name, value string) bool {
		bulky := isBelow(name, "data.columns") || isBelow(name, "data.inputs") || isBelow(name, "model") && layers > maxListedLayers
		return (bulky || len(value) > maxListedValue) && !slices.Contains(overridden, name)
	})
	return all, overridden
}

// isBelow reports whether a setting is a field or an element of another.
func isBelow(name, parent string) bool {
	rest, ok := strings.CutPrefix(name, parent)
	return ok && (strings.HasPrefix(rest, ".") || strings.HasPrefix(rest, "["))
}
