package job

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
)

// Override returns the setting as "path=value", which Decode applies before it checks the job.
func (s Setting) Override() string {
	var b strings.Builder
	flow(&b, treeOf(s.Value))
	return s.Path + "=" + b.String()
}

// foreignPath matches the spellings of other tools for the learning rate and for a layer.
var foreignPath = regexp.MustCompile(`^(optimizer\.lr$|model\.\d)`)

// parseOverride reads "path=value" as an entry whose key is the path. The value is YAML; null removes the field.
func parseOverride(set string, ps *problems) (entry, bool) {
	at := place{line: 1, column: 1, set: set}
	path, text, ok := strings.Cut(set, "=")
	if !ok {
		ps.add(at, `expected path=value, as in "optimizer.adam.lr=0.01"`)
		return entry{}, false
	}

	key := strings.TrimSpace(path)
	if overridePath(key) == nil || foreignPath.MatchString(key) {
		ps.add(at, `%q is not a path; paths look like "optimizer.adam.lr" or "model[3].dropout"`, path)
		return entry{}, false
	}
	value := parse([]byte(text), set, ps)
	return entry{key, at, value}, value != nil
}

// overridePath returns the parts of an override's path, or nil if it is invalid. The name of a column may have
// dots and brackets. For other special characters it needs double quotes and escapes.
func overridePath(path string) []seg {
	if column, ok := strings.CutPrefix(path, "data.columns."); ok && column != "" {
		if name, err := strconv.Unquote(column); err == nil && strings.Contains(column, `\`) {
			column = name
		}
		return []seg{{"data", -1}, {"columns", -1}, {column, -1}}
	}

	segs, ok := splitPath(path)
	if !ok || segs[0].index >= 0 {
		return nil
	}
	return segs
}

// isPath reports whether a top-level key is a path, and not the name of a field.
func isPath(key string) bool { return len(overridePath(key)) > 1 }

// takePaths removes and returns the top-level entries whose keys are paths, such as "data.header: false".
func takePaths(root *node) (paths []entry) {
	var fields []entry
	for _, e := range root.entries {
		if isPath(e.key) {
			paths = append(paths, e)
		} else {
			fields = append(fields, e)
		}
	}
	root.entries = fields
	return paths
}

// override applies the paths in a job file, and then the overrides, in their order. It defers those that
// change a default.
func (r Reader) override(root *node, overrides []string, ps *problems) {
	settings := takePaths(root)
	for _, set := range overrides {
		if e, ok := parseOverride(set, ps); ok {
			settings = append(settings, e)
		}
	}

	var modelFile string
	normalize := func() {
		r.openModel(root)
		modelFile = cmp.Or(r.openModelFile(root, ps), modelFile)
		openData(root)
	}
	normalize()

	var deferred []entry
	for _, e := range settings {
		if e.key == "model" {
			dropModelFile(root, modelFile)
		}
		deferred = withoutReplaced(deferred, e)

		path := longPath(root, overridePath(e.key))
		if e.value.isNull() && lacksSection(root, path) { // an empty section would replace the default
			continue
		}
		if r.needsDefault(root, path) {
			deferred = append(deferred, e)
			continue
		}
		r.assign(root, path, e.at, e.value, ps)
		normalize()
	}
	listModel(root)

	deferred = append(deferred, takeIncomplete(root)...)
	r.applyDeferred(root, deferred, ps)
}
