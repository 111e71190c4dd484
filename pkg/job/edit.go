package job

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
)

// Setting assigns a value to one field of a job.
//
// The value may be a bool, an int, a float64, a string or an nn.Node. It may also be a slice of any of these types
// except bool, or a []any or map[string]any of such values. A nil value removes the field.
type Setting struct {
	Path  string // for example "optimizer.adam.lr"
	Value any
}

// With returns a copy of the job with the settings applied, and validates it again. Errors still refer to lines and
// columns of the original job file.
func (s *Spec) With(settings ...Setting) (*Spec, error) {
	from := *s.source
	// The special path defaults.Key holds the record of which defaults were applied to the job. That record is not a
	// field of the job file, so changing it does not require validating the job again.
	if len(settings) == 1 && settings[0].Path == defaults.Key {
		from.record, _ = settings[0].Value.(defaults.Record)
		recorded := *s
		recorded.source = &from
		return &recorded, nil
	}

	from.root = from.root.clone()
	ps := newProblems(from.file, from.text)
	deferred := takePaths(from.root)
	for _, set := range settings {
		i := slices.IndexFunc(deferred, func(e entry) bool { return e.key == set.Path })
		// If an override for this path is still waiting for a default to be chosen, a nil value cancels the override
		// instead of removing a field.
		if i >= 0 && set.Value == nil {
			deferred = slices.Delete(deferred, i, i+1)
			continue
		}

		at, value := from.root.locate(set.Path), treeOf(set.Value)
		if from.root.find(set.Path) == from.root {
			at = wholeFile()
		}
		value.moveTo(at)
		if segs, ok := splitPath(set.Path); ok {
			from.reader.assign(from.root, segs, at, value, ps)
		} else {
			ps.add(at, "%q is not a path to a job field, such as data.train or model[3].dropout", set.Path)
		}
	}
	from.reader.applyDeferred(from.root, deferred, ps)
	return from.decode(ps)
}

// Has reports whether the job sets a field, such as "data.length", explicitly instead of leaving it at its default.
func (s *Spec) Has(path string) bool { return s.node(path) != nil }

// Value returns the value of a field as written in the job, or nil if the field is absent. The result is a bool, int64,
// float64, string, []any or map[string]any.
func (s *Spec) Value(path string) any {
	if path == defaults.Key && s.source != nil {
		return s.source.record
	}
	if n := s.node(path); n != nil {
		return plain(n)
	}
	return nil
}

// Copy returns a Setting that copies the field at path to another job. Unlike [Spec.Value], it preserves the order of
// mapping keys.
func (s *Spec) Copy(path string) Setting {
	if n := s.node(path); n != nil {
		return Setting{path, n}
	}
	return Setting{Path: path}
}

// Keys returns the keys of a mapping, such as "data.columns", in the order of the job file.
func (s *Spec) Keys(path string) (keys []string) {
	if n := s.node(path); n != nil {
		for _, e := range n.entries {
			keys = append(keys, e.key)
		}
	}
	return keys
}

// node returns the value at a path, or nil.
func (s *Spec) node(path string) *node {
	if s.source == nil { // A Spec that did not come from Decode has no parsed file.
		return nil
	}
	n := s.source.root
	for n != nil && path != "" {
		n, path = n.step(path)
	}
	return n
}

func (n *node) clone() *node {
	c := *n
	c.entries, c.items = slices.Clone(n.entries), slices.Clone(n.items)
	for i, e := range c.entries {
		c.entries[i].value = e.value.clone()
	}
	for i, item := range c.items {
		c.items[i] = item.clone()
	}
	return &c
}

// moveTo sets the source position of n and of all its descendants.
func (n *node) moveTo(at place) {
	n.at = at
	for i, e := range n.entries {
		n.entries[i].at = at
		e.value.moveTo(at)
	}
	for _, item := range n.items {
		item.moveTo(at)
	}
}
