package job

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/shortname"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// This file handles deferred overrides.
//
// An override may change part of a default that does not exist yet, because the default is chosen later from the data.
// Examples are data.validation.stratify, or model[0].dense.units for an automatic model. Such an override is deferred:
// it stays in the tree as a top-level entry whose key is its path. It is therefore part of the job's canonical YAML,
// and reaches the cluster with the job.
//
// Spec.With applies a deferred override as soon as the default has been written. The resolver rejects a job that still
// has a deferred override at the end.

// applyDeferred applies each deferred override whose target field now exists in the job. The other overrides still wait
// for a default to be chosen, and are appended to the job's YAML tree as top-level entries.
func (r Reader) applyDeferred(root *node, deferred []entry, ps *problems) {
	var waiting []entry
	for _, e := range deferred {
		path := longPath(root, overridePath(e.key))
		switch other := otherKind(root, path); {
		case e.key == shortname.RatePath:
			if !r.applyRate(root, e, ps) {
				waiting = append(waiting, e)
			}
		case hasTrainingDefaults(root) && (lacksSection(root, path) || r.needsDefault(root, path)):
			waiting = append(waiting, e)
		case other != "":
			ps.add(e.at, "this setting does not apply, because the job's %s is %s, not %s. "+
				"Run `lockstep validate --resolved` to see the job with its defaults", joinPath(path[:2]), other, path[2].key)
		default:
			r.assign(root, path, e.at, e.value, ps)
		}
	}
	root.entries = append(root.entries, waiting...)
}

// otherKind detects a path that expects the wrong kind of layer, metric or augmentation, such as model[0].dense.units
// when model[0] is a conv2d. It returns the actual kind in that case, and "" otherwise.
func otherKind(root *node, path []seg) string {
	if len(path) < 3 || path[1].index < 0 || path[2].index >= 0 || !slices.Contains([]string{"model", "metrics", "augment"}, path[0].key) {
		return ""
	}
	element := root.descend(path[:2])
	if element == nil || len(element.entries) != 1 || element.child(path[2]) != nil {
		return ""
	}
	return element.entries[0].key
}

// needsDefault reports whether an override must wait until the job's defaults have been filled in. That is the case if
// its path points into layers that are not known yet, because the model is automatic or comes from a model file. It is
// also the case if the path indexes a list that the job does not have yet.
func (r Reader) needsDefault(root *node, path []seg) bool {
	if len(path) > 1 && path[0].key == "model" && root.field("model") != nil && isAuto(root) {
		return path[1].index >= 0 || isPretrainedOption(path[1].key)
	}
	if len(path) > 2 && path[0].key == "model" && takesStartModel(root) && (path[1].index > 0 || path[2].key != kindPretrained) {
		return true
	}

	index := slices.IndexFunc(path, func(s seg) bool { return s.index >= 0 })
	n := root
	for _, s := range path[:max(index, 0)] {
		// This value is written in short form, so it may itself be the list that the path indexes. The list is then not
		// missing, and the override need not wait.
		if n.kind != mappingKind {
			return false
		}
		n = n.child(s)
		if n == nil {
			return r.fieldAt(root, path[:index]).Default == nil
		}
	}
	return false
}

func isPretrainedOption(name string) bool {
	return slices.ContainsFunc(pretrainedEntry().Fields, func(f nn.Field) bool { return f.Name == name })
}

// isRefinement reports whether path points to an option that cannot be the only field in its section of the job file.
// For example, data.test.seed is incomplete without the size of the split, and the options of local_steps are
// incomplete without the number of steps.
func isRefinement(path []seg) bool {
	switch field := path[len(path)-1].key; joinPath(path[:len(path)-1]) {
	case "data.test", "data.validation":
		return slices.Contains([]string{"stratify", "seed", "group", "time", "copies"}, field)
	case "local_steps":
		return field != "steps" && slices.ContainsFunc(graph.LocalStepsFields(), func(f nn.Field) bool { return f.Name == field })
	}
	return false
}

// lacksSection reports whether path points to an option that cannot stand alone, such as data.test.seed, while the job
// lacks the enclosing section (here data.test).
func lacksSection(root *node, path []seg) bool {
	return isRefinement(path) && root.descend(path[:len(path)-1]) == nil
}

// takeIncomplete removes sections that are incomplete by themselves but may still get a default, such as "data.test:
// {seed: 1}". It returns their fields as deferred overrides, to be applied on top of that default.
func takeIncomplete(root *node) (deferred []entry) {
	var sections []string
	if hasDefaults(root) {
		sections = append(sections, "data.test", "data.validation")
	}
	if root.field("scale") != nil || takesStartModel(root) {
		sections = append(sections, "local_steps")
	}

	for _, name := range sections {
		path := overridePath(name)
		section := root.descend(path)
		completes := func(e entry) bool { return !isRefinement(append(path, seg{e.key, -1})) }
		if section == nil || len(section.entries) == 0 || slices.ContainsFunc(section.entries, completes) {
			continue
		}

		for _, e := range section.entries {
			deferred = append(deferred, entry{name + "." + e.key, e.at, e.value})
		}
		last := len(path) - 1
		root.descend(path[:last]).remove(path[last].key)
	}
	return deferred
}

// withoutReplaced filters a list of deferred overrides. It drops each one that the later override makes obsolete by
// setting the same path or a parent of that path. Overrides that remove list elements are cumulative, so one removal
// does not replace another.
func withoutReplaced(deferred []entry, later entry) []entry {
	for i, e := range slices.Backward(deferred) {
		rest, below := strings.CutPrefix(e.key, later.key)
		if e.value.isNull() && strings.HasSuffix(e.key, "]") && strings.Contains(later.key, "[") {
			// Stop at an override that removes a list element. The removal shifts the indexes, so the same index in an
			// earlier override refers to a different element.
			break
		}

		replaced := below && (rest == "" || rest[0] == '.' || rest[0] == '[')
		if e.key == shortname.RatePath { // The rate also applies to an optimizer that a later override chooses.
			replaced = setsRate(later)
		}
		if replaced {
			deferred = slices.Delete(deferred, i, i+1)
		}
	}
	return deferred
}
