package job

import (
	"slices"
	"strconv"
	"strings"
)

// kind distinguishes the scalars, mappings and lists of a YAML tree.
type kind uint8

const (
	scalarKind kind = iota
	mappingKind
	listKind
)

// node is one value in a parsed job file. Overrides, error positions and the canonical YAML are all based on this tree,
// because the YAML library's own tree is much more complex.
type node struct {
	kind kind
	at   place

	// value holds the value of a scalar node: nil, or a bool, int64, float64 or string. An integer above the range of
	// int64 is a uint64.
	value any
	// spelling is the source text of an unquoted, non-null scalar. It is "" for all other nodes.
	spelling string

	entries []entry // the entries of a mapping, in file order
	items   []*node // the elements of a list
}

// entry is one "key: value" of a mapping.
type entry struct {
	key   string
	at    place // the position of the key
	value *node
}

// place is a position in the job file, or in an override.
type place struct {
	line, column int // both start at 1; columns count characters
	// set is the text of the "path=value" override that contains the position. It is empty for a position in the job
	// file.
	set   string
	whole bool // whole is true if the position refers to the whole file, so that there is no line to show.
}

// wholeFile returns the position for errors that do not belong to any one line, such as a missing field.
func wholeFile() place { return place{line: 1, column: 1, whole: true} }

// field returns the value of a key of a mapping, or nil.
func (n *node) field(key string) *node {
	if n == nil || n.kind != mappingKind {
		return nil
	}
	for _, e := range n.entries {
		if e.key == key {
			return e.value
		}
	}
	return nil
}

// isNull reports whether n is an empty value.
func (n *node) isNull() bool { return n.kind == scalarKind && n.value == nil }

// remove removes a key of a mapping.
func (n *node) remove(key string) {
	n.entries = slices.DeleteFunc(n.entries, func(e entry) bool { return e.key == key })
}

// maxQuoted is the maximum number of characters of a string value that an error message quotes.
const maxQuoted = 60

// describe returns a short description of n for error messages of the form "expected …, got …".
func (n *node) describe() string {
	switch n.kind {
	case mappingKind:
		return "a mapping"
	case listKind:
		return "a list"
	}
	switch v := n.value.(type) {
	case nil:
		return "nothing"
	case string:
		if r := []rune(v); len(r) > maxQuoted {
			v = string(r[:maxQuoted]) + "…"
		}
		return strconv.Quote(v)
	default:
		return formatScalar(v)
	}
}

// seg is one segment of a field path: either a mapping key or a list index.
type seg struct {
	key   string
	index int // -1 if the segment is a key
}

// splitPath splits a path such as "model[3].dense.units" into its segments, and reports whether the path is well
// formed.
func splitPath(path string) ([]seg, bool) {
	var segs []seg
	for part := range strings.SplitSeq(path, ".") {
		key, rest, indexed := strings.Cut(part, "[")
		if key == "" && !(indexed && len(segs) == 0) {
			return nil, false
		}
		if key != "" {
			segs = append(segs, seg{key: key, index: -1})
		}
		for indexed {
			digits, after, closed := strings.Cut(rest, "]")
			i, err := strconv.ParseUint(digits, 10, 16)
			if err != nil || !closed {
				return nil, false
			}
			segs = append(segs, seg{index: int(i)})
			if after == "" {
				break
			}
			rest, indexed = strings.CutPrefix(after, "[")
			if !indexed {
				return nil, false
			}
		}
	}
	return segs, true
}

// locate returns the source position of the deepest node along path that exists in the file. For example, if the file
// has "dense: 128", then the path "model[3].dense.units" gives the position of 128.
func (n *node) locate(path string) place { return n.find(path).at }

// find follows path as far as it exists in the tree, and returns the last node that it reaches.
func (n *node) find(path string) *node {
	for {
		next, rest := n.step(path)
		if next == nil {
			return n
		}
		n, path = next, rest
	}
}

// step follows the first segment of path, and returns the child node and the rest of the path. Keys may contain dots,
// so step picks the longest key that matches.
func (n *node) step(path string) (next *node, rest string) {
	if path == "" {
		return nil, ""
	}
	if n.kind == listKind {
		digits, rest, _ := strings.Cut(strings.TrimPrefix(path, "["), "]")
		if i, err := strconv.Atoi(digits); err == nil && i >= 0 && i < len(n.items) {
			return n.items[i], rest
		}
		return nil, ""
	}
	path = strings.TrimPrefix(path, ".")
	longest := -1
	for _, e := range n.entries {
		after, ok := strings.CutPrefix(path, e.key)
		if ok && len(e.key) > longest && (after == "" || after[0] == '.' || after[0] == '[') {
			next, rest, longest = e.value, after, len(e.key)
		}
	}
	return next, rest
}

// descend returns the node that a path leads to, or nil.
func (n *node) descend(path []seg) *node {
	for i := 0; n != nil && i < len(path); i++ {
		n = n.child(path[i])
	}
	return n
}

// child returns the child of n that the path segment s selects, or nil if there is none.
func (n *node) child(s seg) *node {
	if s.index < 0 {
		return n.field(s.key)
	}
	if n.kind != listKind || s.index >= len(n.items) {
		return nil
	}
	return n.items[s.index]
}
