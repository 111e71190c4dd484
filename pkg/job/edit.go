package job

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
)

// Setting gives a field of a job a value: a bool, an int, a float64, a string, an nn.Node, a slice of
// one of the last four, or a []any or map[string]any of such values. nil removes the field.
type Setting struct {
	Path  string // as in an override
	Value any
}

// With returns the job with some fields replaced. Errors keep their places in the job file.
func (s *Spec) With(settings ...Setting) (*Spec, error) {
	from := *s.source
	if len(settings) == 1 && settings[0].Path == defaults.Key { // no field changes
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
		if i >= 0 && set.Value == nil { // removes the deferred override itself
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
			ps.add(at, "%q is not a path", set.Path)
		}
	}
	from.reader.applyDeferred(from.root, deferred, ps)
	return from.decode(ps)
}

// Has reports whether the job gives a field, such as "data.length", and does not leave it to its default.
func (s *Spec) Has(path string) bool { return s.node(path) != nil }

// Value returns a field as the job gives it: nil, a bool, int64, float64, string, []any or map[string]any.
func (s *Spec) Value(path string) any {
	if path == defaults.Key && s.source != nil {
		return s.source.record
	}
	if n := s.node(path); n != nil {
		return plain(n)
	}
	return nil
}

// Copy returns a setting that gives another job the value of a field, with its keys in their order.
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
	if s.source == nil { // it was not decoded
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

// moveTo gives all of a tree one place.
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
