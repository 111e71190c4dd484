package runs

import (
	"fmt"
	"maps"
	"slices"

	"github.com/goccy/go-yaml"
)

// Difference is a field in which the job files of some runs differ.
type Difference struct {
	Field  string   `json:"field"`  // the field's path, such as optimizer.adam.lr
	Values []string `json:"values"` // one for each run; empty where the field is not set
}

// Compare returns the fields in which the given job files differ, sorted by path.
func Compare(files [][]byte) ([]Difference, error) {
	fields := make([]map[string]string, len(files))
	names := map[string]bool{}
	for i, text := range files {
		var tree any
		if err := yaml.Unmarshal(text, &tree); err != nil {
			return nil, fmt.Errorf("job file %d: %w", i+1, err)
		}
		fields[i] = map[string]string{}
		flatten(fields[i], "", tree)
		for name := range fields[i] {
			names[name] = true
		}
	}
	out := []Difference{}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		d := Difference{Field: name}
		for _, f := range fields {
			d.Values = append(d.Values, f[name])
		}
		if len(slices.Compact(slices.Clone(d.Values))) > 1 {
			out = append(out, d)
		}
	}
	return out, nil
}

// flatten adds the leaves of a decoded YAML tree to the fields map, keyed by their paths.
func flatten(fields map[string]string, path string, tree any) {
	switch node := tree.(type) {
	case map[string]any:
		for name, value := range node {
			if path != "" {
				name = path + "." + name
			}
			flatten(fields, name, value)
		}
	case []any:
		for i, value := range node {
			flatten(fields, fmt.Sprintf("%s[%d]", path, i), value)
		}
	default:
		fields[path] = fmt.Sprint(node)
	}
}
