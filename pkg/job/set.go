package job

import (
	"slices"
	"strings"
)

// assign sets the value at a path such as optimizer.adam.lr or model[3].dropout. Missing fields along the path are
// created, but a list element must already exist.
func (r Reader) assign(root *node, path []seg, at place, value *node, ps *problems) {
	n := root
	for i, s := range path {
		last := i == len(path)-1
		if !n.holds(s) {
			f := r.fieldAt(root, path[:i])
			if last && n.value != nil && value.value != nil && s.index < 0 && s.key == shortField(f).Name {
				// Keep an abbreviation such as "adam: 0.01" instead of expanding it. A model file records the job's
				// text, so a different spelling could change that file.
				*n = *value
				return
			}
			if !n.open(s, f) {
				ps.add(at, "%s is %s and has no field %s", joinPath(path[:i]), n.describe(), joinPath(path[i:i+1]))
				return
			}
		}
		if s.index >= len(n.items) {
			ps.add(at, "%s has %d elements, counted from 0; there is no %s", joinPath(path[:i]), len(n.items), joinPath(path[:i+1]))
			return
		}
		if last {
			n.put(s, at, value)
			return
		}

		// Create the missing child. A missing list starts as its default, so that the next path segment can index it.
		if n.child(s) == nil {
			absent := &node{kind: mappingKind, at: at}
			if path[i+1].index >= 0 {
				absent = treeOf(r.fieldAt(root, path[:i+1]).Default)
				absent.moveTo(at)
			}
			if absent.isNull() {
				ps.add(at, "the job has no %s, so you cannot set one of its elements; set the whole list instead", joinPath(path[:i+1]))
				return
			}
			n.put(s, at, absent)
		}
		n = n.child(s)
	}
}

// holds reports whether n is the right kind of node for the path segment s: a list for an index, or a mapping for a
// key.
func (n *node) holds(s seg) bool {
	if s.index >= 0 {
		return n.kind == listKind
	}
	return n.kind == mappingKind
}

// put sets the child of n that the path segment s selects. A null value removes that child. The caller must ensure that
// n is a list if s is an index, and a mapping if s is a key (see [node.open]).
func (n *node) put(s seg, at place, value *node) {
	remove := value.isNull()
	if s.index >= 0 {
		if remove {
			n.items = slices.Delete(n.items, s.index, s.index+1)
		} else {
			n.items[s.index] = value
		}
		return
	}
	i := slices.IndexFunc(n.entries, func(e entry) bool { return e.key == s.key })
	switch {
	case i < 0 && !remove:
		n.entries = append(n.entries, entry{s.key, at, value})
	case i >= 0 && remove:
		n.entries = slices.Delete(n.entries, i, i+1)
	case i >= 0:
		n.entries[i].value = value
	}
}

func joinPath(segs []seg) string {
	var b strings.Builder
	for _, s := range segs {
		switch {
		case s.index >= 0:
			b.WriteString("[" + formatScalar(int64(s.index)) + "]")
		case b.Len() > 0:
			b.WriteString("." + s.key)
		default:
			b.WriteString(s.key)
		}
	}
	return b.String()
}
