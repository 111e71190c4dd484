package runs

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/goccy/go-yaml"
)

// Difference is a field of the job file, a setting, or a split of the data, in which some runs differ.
type Difference struct {
	Field  string   `json:"field"`  // such as optimizer.adam.lr, lr or "training data"
	Values []string `json:"values"` // one for each run; empty where the field is not set
}

// Compare returns the fields in which the given job files differ, sorted by path.
func Compare(files [][]byte) ([]Difference, error) {
	return compareBy(files, func(file []byte) (map[string]string, error) {
		var tree any
		if err := yaml.Unmarshal(file, &tree); err != nil {
			return nil, err
		}
		fields := map[string]string{}
		flatten(fields, "", tree)
		return fields, nil
	})
}

// CompareSettings returns the settings in which the given job files differ, under the names of [Summary.Settings].
func CompareSettings(files [][]byte) ([]Difference, error) {
	known := newKinds()
	return compareBy(files, func(file []byte) (map[string]string, error) {
		settings, err := known.settings(file)
		addOmitted(settings)
		return settings, err
	})
}

// compareBy returns the differences between the values that read finds in each job file.
func compareBy(files [][]byte, read func(file []byte) (map[string]string, error)) ([]Difference, error) {
	settings := make([]map[string]string, len(files))
	for i, text := range files {
		var err error
		if settings[i], err = read(text); err != nil {
			return nil, fmt.Errorf("job file %d: %w", i+1, err)
		}
	}
	return differences(settings), nil
}

// describedSplit holds the statistics of a split in about.json, which describe its records in every release.
type describedSplit struct {
	Records int64
	Classes []struct {
		Name  string
		Count int64
	}
	Columns []struct {
		Name                                string
		Missing, Low, High, Mean, Deviation float64
	}
}

// CompareData returns the splits in which the data of the given runs differ, even if their files have the same names.
// It returns nothing if a run has no description of its data.
func (s Store) CompareData(ids []string) []Difference {
	abouts := make([]struct {
		Checksums map[string]string
		Data      struct{ Train, Validation, Test *describedSplit }
	}, len(ids))
	checksummed := true
	for i, id := range ids {
		about, _ := s.Description(id)
		if json.Unmarshal(about, &abouts[i]) != nil || abouts[i].Data.Train == nil {
			return []Difference{}
		}
		checksummed = checksummed && abouts[i].Checksums != nil
	}

	data := make([]map[string]string, len(ids))
	for i, about := range abouts {
		data[i] = map[string]string{}
		for name, split := range map[string]*describedSplit{"training": about.Data.Train, "validation": about.Data.Validation, "test": about.Data.Test} {
			if split == nil {
				continue
			}
			// The runs of release 0.11 and earlier have no checksums, so only their statistics can tell them apart.
			identity := fmt.Sprint(*split)
			if checksummed {
				identity += about.Checksums[name]
			}
			sum := sha256.Sum256([]byte(identity))
			data[i][name+" data"] = fmt.Sprintf("%d records, fingerprint %x", split.Records, sum[:4])
		}
	}
	return differences(data)
}

// differences returns the keys whose values are not the same in all maps, in sorted order.
func differences(fields []map[string]string) []Difference {
	union := map[string]string{}
	for _, f := range fields {
		maps.Copy(union, f)
	}

	out := []Difference{}
	for _, name := range slices.Sorted(maps.Keys(union)) {
		d := Difference{Field: name}
		for _, f := range fields {
			d.Values = append(d.Values, f[name])
		}
		if len(slices.Compact(slices.Clone(d.Values))) > 1 {
			out = append(out, d)
		}
	}
	return out
}

// flatten adds the leaves of a decoded YAML tree to the fields map, keyed by their paths.
func flatten(fields map[string]string, path string, tree any) {
	switch node := tree.(type) {
	case map[string]any:
		for name, value := range node {
			if path != "" {
				name = path + "." + name
			} else if name == "resolved" { // Every recorded job is resolved, although older files do not say so.
				continue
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
