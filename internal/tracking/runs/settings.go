package runs

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml"

	"github.com/lockstep-ml/lockstep/internal/base/shortname"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// This file derives the settings of a run from its job file, which holds the resolved job. A job file can spell one
// setting in several ways, and it omits the defaults of its schema. To make runs comparable, each setting gets one name:
//
//	optimizer: {adam: 0.01}       optimizer=adam lr=0.01 optimizer.beta1=0.9 …
//	schedule: {step: {every: 2}}  schedule=step schedule.every=2
//	global_batch: 32              batch_size=32
//	- {dense: {units: 8}}         model[0].dense=8

// kinds holds the catalogue's entries, keyed by the job field that selects one and by its name, as in "optimizer.adam".
type kinds map[string]nn.Entry

func newKinds() kinds {
	all := kinds{}
	for _, e := range nn.Catalogue() {
		switch e.Class {
		case schema.ClassOptimizer, schema.ClassSchedule, schema.ClassLoss:
			all[e.Class+"."+e.Name] = e
		case schema.ClassLayer, schema.ClassActivation:
			all["model."+e.Name] = e
		}
	}
	return all
}

// shortField returns the field of an entry whose name may be omitted, as "units" is in "dense: 128".
func shortField(e nn.Entry) nn.Field {
	for _, f := range e.Fields {
		if f.Short {
			return f
		}
	}
	return nn.Field{}
}

// These patterns match the path of a layer, such as model[0], and of one of its fields, such as model[0].dense.units.
var (
	layer      = regexp.MustCompile(`^model\[\d+\]$`)
	layerField = regexp.MustCompile(`^(model\[\d+\]\.(\w+))\.(\w+)$`)
)

// name returns the one name of the setting at a path of a job file or of an override.
func (k kinds) name(path string) string {
	if m := layerField.FindStringSubmatch(path); m != nil && m[3] == shortField(k["model."+m[2]]).Name {
		return m[1]
	}

	// Leave out the kind of the optimizer, schedule or loss, so that runs with different kinds share their settings.
	if parts := strings.SplitN(path, ".", 3); len(parts) > 1 && parts[0] != "model" {
		e, ok := k[parts[0]+"."+parts[1]]
		switch {
		case ok && len(parts) == 3:
			path = parts[0] + "." + parts[2]
		case ok && shortField(e).Name != "":
			path = parts[0] + "." + shortField(e).Name
		}
	}

	for _, short := range []string{"lr", "batch_size"} {
		if shortname.Expand(short) == path {
			return short
		}
	}
	return path
}

// addOmitted adds the default of a top-level field that a resolved job omits, although users often compare it.
func addOmitted(settings map[string]string) {
	if len(settings) > 0 && settings["seed"] == "" {
		settings["seed"] = "0"
	}
}

// settings returns the settings of a job file, or of some of its top-level fields, by name.
func (k kinds) settings(file []byte) (map[string]string, error) {
	var job map[string]any
	if err := yaml.Unmarshal(file, &job); err != nil {
		return nil, err
	}

	all := map[string]string{}
	for _, section := range []string{"optimizer", "schedule", "loss"} {
		kind, _ := job[section].(string)
		if mapping, _ := job[section].(map[string]any); len(mapping) == 1 {
			kind = slices.Collect(maps.Keys(mapping))[0]
		}
		e, ok := k[section+"."+kind]
		if !ok {
			continue
		}

		all[section] = kind
		for _, f := range e.Fields {
			if f.Default != nil && section == "optimizer" {
				all[k.name(section+"."+f.Name)] = valueText(f.Default)
			}
		}
	}

	for field, value := range job {
		k.add(all, field, value)
	}
	return all, nil
}

// add adds the settings at and below a path of a job file. A list of plain values is a single setting, except
// for the model's layers.
func (k kinds) add(all map[string]string, path string, node any) {
	switch node := node.(type) {
	case map[string]any:
		if _, isKind := k[path]; len(node) == 0 && !isKind {
			all[k.name(path)] = "{}"
		}
		for field, value := range node {
			k.add(all, path+"."+field, value)
		}
	case []any:
		if path != "model" && !slices.ContainsFunc(node, func(v any) bool { _, ok := v.(map[string]any); return ok }) {
			all[k.name(path)] = valueText(node)
			return
		}
		for i, value := range node {
			k.add(all, fmt.Sprintf("%s[%d]", path, i), value)
		}
	case string:
		// A layer that is only a name, such as "dropout", has the default of its main field.
		if f := shortField(k["model."+node]); f.Default != nil && layer.MatchString(path) {
			all[path+"."+node] = valueText(f.Default)
			return
		}
		all[k.name(path)] = node
	default:
		all[k.name(path)] = valueText(node)
	}
}

// valueText formats a plain value or a list of them.
func valueText(value any) string {
	switch value := value.(type) {
	case nil:
		return "null"
	case float64:
		return strconv.FormatFloat(value, 'g', -1, 64)
	case []any:
		texts := make([]string, len(value))
		for i, v := range value {
			texts[i] = valueText(v)
		}
		return "[" + strings.Join(texts, ", ") + "]"
	}
	return fmt.Sprint(value)
}
