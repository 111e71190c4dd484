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

// How the value of a flag reaches another process: as arguments, or in a file.

const mapType = "stringToString"

// Values returns the value of a flag as text: one string, or one for each item of a list or pair of a mapping.
func Values(f *pflag.Flag) []string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return list.GetSlice()
	}
	text := f.Value.String()
	if f.Value.Type() != mapType {
		return []string{text}
	}
	pairs, _ := csv.NewReader(strings.NewReader(text[1 : len(text)-1])).Read() // pflag has written it; it may be empty
	slices.Sort(pairs)
	return pairs
}

// Args returns the arguments that give a flag of the same name and type the value of f.
func Args(f *pflag.Flag) (args []string) {
	for _, value := range Values(f) {
		if kind := f.Value.Type(); kind == "stringSlice" || kind == mapType && strings.Count(value, "=") > 1 {
			value = field(value)
		}
		args = append(args, "--"+f.Name+"="+value)
	}
	return args
}

// field quotes an item of a list or mapping, which pflag reads as CSV.
func field(item string) string {
	if strings.ContainsAny(item, ",\"\n") {
		return `"` + strings.ReplaceAll(item, `"`, `""`) + `"`
	}
	return item
}

// FileValues is Values for Update. It quotes the items that a file passes to the flag as one line of CSV.
func FileValues(f *pflag.Flag) []string {
	values := slices.Clone(Values(f))
	for i := range values {
		if kind := f.Value.Type(); kind == "stringSlice" && len(values) == 1 || kind == mapType && strings.Count(strings.Join(values, ""), "=") > 1 {
			values[i] = field(values[i])
		}
	}
	return values
}

// Update returns the text of a file with these settings, by their keys; nil removes one. Other settings and comments stay.
func Update(path string, source []byte, settings map[string][]string) ([]byte, error) {
	old, err := parse(path, source)
	if err != nil {
		return nil, err
	}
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
	now, err := parse(path, []byte(text.String()))
	lost := func(s setting) bool {
		_, changed := settings[s.key]
		return !changed && !slices.ContainsFunc(now, func(n setting) bool { return n.key == s.key })
	}
	if err != nil || slices.ContainsFunc(old, lost) {
		return nil, fmt.Errorf("%s cannot be updated: write each of its settings on a line of its own", path)
	}
	return []byte(text.String()), nil
}

// entry returns the line of a file for a setting.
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
