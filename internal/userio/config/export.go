package config

import (
	"encoding/csv"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/format/yamltext"
)

// This file converts flag values back to text, so that they can be passed to another process as arguments or in a
// configuration file.

const mapType = "stringToString"

// Values returns a flag's value as text. A list has one string per item, a map has one name=value string per entry, and
// any other flag has a single string.
func Values(f *pflag.Flag) []string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return list.GetSlice()
	}
	text := f.Value.String()
	if f.Value.Type() != mapType {
		return []string{text}
	}
	// pflag formats a map as CSV in brackets. Ignore the error, which only means that the map is empty.
	pairs, _ := csv.NewReader(strings.NewReader(text[1 : len(text)-1])).Read()
	slices.Sort(pairs)
	return pairs
}

// Args returns the command-line arguments that pass the flag's current value on to another process.
func Args(f *pflag.Flag) (args []string) {
	for _, value := range Values(f) {
		if kind := f.Value.Type(); kind == "stringSlice" || kind == mapType && strings.Count(value, "=") > 1 {
			value = quoteCSV(value)
		}
		args = append(args, "--"+f.Name+"="+value)
	}
	return args
}

// quoteCSV quotes a list or map item if necessary, because pflag parses such values as CSV.
func quoteCSV(item string) string {
	if strings.ContainsAny(item, ",\"\n") {
		return `"` + strings.ReplaceAll(item, `"`, `""`) + `"`
	}
	return item
}

// FileValues returns a flag's value in the form that [Update] expects. It is like [Values], but quotes the items that
// pflag will parse as CSV when the file is read.
func FileValues(f *pflag.Flag) []string {
	values := slices.Clone(Values(f))
	for i := range values {
		if kind := f.Value.Type(); kind == "stringSlice" && len(values) == 1 || kind == mapType && strings.Count(strings.Join(values, ""), "=") > 1 {
			values[i] = quoteCSV(values[i])
		}
	}
	return values
}

// Update returns the content of a configuration file with the given settings added or replaced. A key with a nil value
// is removed from the file. All other settings and the comments are kept.
func Update(path string, source []byte, settings map[string][]string) ([]byte, error) {
	old, err := parse(path, source)
	if err != nil {
		return nil, err
	}
	// Edit the text line by line, so that its comments survive. A value may span several lines, so the lines of a
	// replaced setting are dropped until the next key begins.
	var text strings.Builder
	rest, replaced, number := maps.Clone(settings), false, 0
	for line := range strings.Lines(string(yamltext.Clean(source))) {
		number++
		if i := slices.IndexFunc(old, func(s setting) bool { return s.line == number }); i >= 0 {
			if _, replaced = settings[old[i].key]; replaced {
				text.WriteString(entry(old[i].key, settings[old[i].key]))
				delete(rest, old[i].key)
			}
		}
		if bare := strings.TrimSpace(line); !replaced || bare == "" || bare[0] == '#' {
			text.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	for _, key := range slices.Sorted(maps.Keys(rest)) {
		text.WriteString(entry(key, rest[key]))
	}
	// Editing by lines fails if several settings share a line. Parse the result to make sure that no setting was lost.
	now, err := parse(path, []byte(text.String()))
	lost := func(s setting) bool {
		_, changed := settings[s.key]
		return !changed && !slices.ContainsFunc(now, func(n setting) bool { return n.key == s.key })
	}
	if err != nil || slices.ContainsFunc(old, lost) {
		return nil, fmt.Errorf("%s cannot be updated automatically; rewrite it with each setting on a line of its own, and try again",
			path)
	}
	return []byte(text.String()), nil
}

// entry formats a setting as one line of YAML. It returns "" if values is nil.
func entry(key string, values []string) string {
	if values == nil {
		return ""
	}
	quoted := make([]string, len(values))
	for i, v := range values {
		quoted[i] = strconv.Quote(v)
	}
	if len(values) == 1 {
		return key + ": " + quoted[0] + "\n"
	}
	return key + ": [" + strings.Join(quoted, ", ") + "]\n"
}
