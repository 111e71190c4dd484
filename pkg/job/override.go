package job

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/shortname"
)

// Override formats the setting as a "path=value" override. Decode applies such overrides before it validates the job.
func (s Setting) Override() string {
	var b strings.Builder
	flow(&b, treeOf(s.Value))
	return s.Path + "=" + b.String()
}

// foreignPath matches override paths in the style of other tools, such as "model.3". They are rejected with an error
// that shows the correct syntax.
var foreignPath = regexp.MustCompile(`^model\.\d`)

// parseOverride parses "path=value" into an entry whose key is the path. The value is parsed as YAML, and the value
// null removes the field.
func parseOverride(set string, ps *problems) (entry, bool) {
	at := place{line: 1, column: 1, set: set}
	path, text, ok := strings.Cut(set, "=")
	if !ok {
		ps.add(at, `expected path=value, as in "lr=0.01"`)
		return entry{}, false
	}

	key := shortname.Expand(strings.TrimSpace(path))
	if overridePath(key) == nil || foreignPath.MatchString(key) {
		ps.add(at, `%q is not a path to a job field; paths look like "data.train" or "model[3].dropout"`, path)
		return entry{}, false
	}
	value := parse([]byte(text), set, ps)
	return entry{key, at, value}, value != nil
}

// overridePath splits the path of an override into its segments, or returns nil if the path is invalid. Everything
// after "data.columns." is one column name, which may contain dots and brackets. A column name with other special
// characters must be double-quoted and escaped.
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

// isPath reports whether a top-level key of a job file is a path, such as "data.header", rather than a plain field
// name.
func isPath(key string) bool { return len(overridePath(key)) > 1 }

// takePaths removes and returns the top-level entries whose keys are paths, such as "data.header: false", or short
// names, such as "lr: 0.01".
func takePaths(root *node) (paths []entry) {
	var fields []entry
	for _, e := range root.entries {
		if path := shortname.Expand(e.key); isPath(path) || path != e.key {
			paths = append(paths, entry{path, e.at, e.value})
		} else {
			fields = append(fields, e)
		}
	}
	root.entries = fields
	return paths
}

// override applies the file's own top-level "path: value" entries, and then the given overrides in order. An override
// that modifies a default which has not been chosen yet is deferred until that default exists.
func (r Reader) override(root *node, overrides []string, ps *problems) {
	settings := takePaths(root)
	for _, set := range overrides {
		if e, ok := parseOverride(set, ps); ok {
			settings = append(settings, e)
		}
	}

	// Expand abbreviations such as "model: NAME" and "data: FILE", so that overrides can address the fields inside
	// them. An override may introduce another abbreviation, so this is repeated after each one.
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
		// The override removes a field from a section that the job does not have, so skip it. Applying it would create
		// an empty section, which would keep the job from getting the default for that section.
		if e.value.isNull() && lacksSection(root, path) {
			continue
		}
		if e.key == shortname.RatePath || r.needsDefault(root, path) {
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
