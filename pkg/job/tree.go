package job

import (
	"slices"
	"strconv"
	"strings"
)

// kind is the kind of a node of the tree.
type kind uint8

const (
	scalarKind kind = iota
	mappingKind
	listKind
)

// node is one value of a job file. Overrides, places and the canonical form work on this
// tree instead of the YAML library's, which is much more complex.
type node struct {
	kind kind
	at   place

	// value is a scalar: nil, bool, int64, uint64 (above the range of int64),
	// float64 or string.
	value any
	// spelling is the text of a scalar without quotes, unless that is null; otherwise it is "".
	spelling string

	entries []entry // of a mapping, in the order of the file
	items   []*node // of a list
}

// entry is one "key: value" of a mapping.
type entry struct {
	key   string
	at    place // of the key
	value *node
}

// place is a position in the job file, or in an override.
type place struct {
	line, column int    // from 1; columns count characters
	set          string // the text of the override; empty for the file
	whole        bool   // the file as a whole, without a line to show
}

// wholeFile returns the place of problems that concern no line, such as a missing field.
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

// maxQuoted is the number of characters of a text that a message quotes.
const maxQuoted = 60

// describe names a value for "expected …, got …".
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

// seg is one part of a path: a key, or an index into a list.
type seg struct {
	key   string
	index int // -1 if the part is a key
}

// splitPath cuts "model[3].dense.units" into its parts.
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
			if rest, indexed = strings.CutPrefix(after, "["); !indexed {
				return nil, false
			}
		}
	}
	return segs, true
}

// locate returns the place of the deepest value on the path that the file has:
// with "dense: 128" the path "model[3].dense.units" is the place of 128.
func (n *node) locate(path string) place { return n.find(path).at }

// find returns the deepest node on a path.
func (n *node) find(path string) *node {
	for {
		next, rest := n.step(path)
		if next == nil {
			return n
		}
		n, path = next, rest
	}
}

// step returns the first node on a path, and the rest of the path. As keys may contain
// dots, it takes the longest key that matches.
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

// child returns the node that one part of a path leads to, or nil.
func (n *node) child(s seg) *node {
	if s.index < 0 {
		return n.field(s.key)
	}
	if n.kind != listKind || s.index >= len(n.items) {
		return nil
	}
	return n.items[s.index]
}
