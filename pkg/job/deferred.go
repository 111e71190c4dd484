package job

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// An override may change a part of a default that is chosen later, from the data: data.validation.stratify, or
// model[0].dense.units of an automatic model. It is deferred: it stays in the tree as a top-level entry whose key is
// its path, so the canonical form carries it to a cluster. Spec.With applies it once the default has been written.
// The resolver refuses a job in which one remains.

// applyDeferred applies the deferred overrides that need not wait any longer, and appends the others to the tree.
func (r Reader) applyDeferred(root *node, deferred []entry, ps *problems) {
	var waiting []entry
	for _, e := range deferred {
		path := longPath(root, overridePath(e.key))
		switch other := otherKind(root, path); {
		case hasTrainingDefaults(root) && (lacksSection(root, path) || r.needsDefault(root, path)):
			waiting = append(waiting, e)
		case other != "":
			ps.add(e.at, "%s is %s, not %s; `lockstep validate --resolved` shows the defaults", joinPath(path[:2]), other, path[2].key)
		default:
			r.assign(root, path, e.at, e.value, ps)
		}
	}
	root.entries = append(root.entries, waiting...)
}

// otherKind returns the kind of the layer, metric or augmentation on a path, if the path names another; otherwise "".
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

// needsDefault reports whether a path leads into the layers of an automatic or a continued model, or into a list that the job lacks.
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
		if n.kind != mappingKind { // a short form, which may be the list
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

// isRefinement reports whether a path leads to a field that is not a valid section by itself: how a split is drawn,
// without its size, or how local steps are combined, without their number.
func isRefinement(path []seg) bool {
	switch field := path[len(path)-1].key; joinPath(path[:len(path)-1]) {
	case "data.test", "data.validation":
		return slices.Contains([]string{"stratify", "seed", "group", "time"}, field)
	case "local_steps":
		return field != "steps" && slices.ContainsFunc(nn.LocalStepsFields(), func(f nn.Field) bool { return f.Name == field })
	}
	return false
}

// lacksSection reports whether a path refines a section that the job does not have.
func lacksSection(root *node, path []seg) bool {
	return isRefinement(path) && root.descend(path[:len(path)-1]) == nil
}

// takeIncomplete removes the sections that have only refinements and may get a default, and returns their fields as overrides.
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

// withoutReplaced drops the deferred overrides whose values a later one replaces. Removals from a list add up.
func withoutReplaced(deferred []entry, later entry) []entry {
	for i, e := range slices.Backward(deferred) {
		rest, below := strings.CutPrefix(e.key, later.key)
		if e.value.isNull() && strings.HasSuffix(e.key, "]") && strings.Contains(later.key, "[") {
			break // the indexes before a removal mean other elements
		}
		if below && (rest == "" || rest[0] == '.' || rest[0] == '[') {
			deferred = slices.Delete(deferred, i, i+1)
		}
	}
	return deferred
}
