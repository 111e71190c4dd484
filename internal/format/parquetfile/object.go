package parquetfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// AppendObject appends the next row as a JSON object, or returns io.EOF after the last row. For a file that was
// converted from JSON, it aims to restore the original object. Null members are omitted, because Arrow gives each
// struct in a column the union of all members. Maps with string keys become objects, JSON columns are embedded as
// values, and floats keep a decimal point.
func (r *Reader) AppendObject(dst []byte) (_ []byte, err error) {
	defer recoverCorrupt(&err)
	if err := r.beginRow(); err != nil {
		return nil, err
	}
	for _, n := range r.roots {
		if r.err == nil && len(n.leaves) > 0 && n.leaves[0].peek().RepetitionLevel() != 0 {
			r.err = fmt.Errorf("a row of column %q begins within a list", n.leaves[0].name)
		}
	}
	if r.err == nil {
		dst = r.appendMembers(dst, r.roots)
	}
	r.left--
	if r.err != nil {
		return nil, corrupt(r.err)
	}
	return dst, nil
}

func (r *Reader) appendMembers(dst []byte, members []*node) []byte {
	dst = append(dst, '{')
	start := len(dst)
	for _, n := range members {
		if len(n.leaves) == 0 || n.absent() && !n.Repeated() {
			n.skip()
			continue
		}
		if len(dst) > start {
			dst = append(dst, ", "...)
		}
		dst = r.appendSparse(append(appendQuoted(dst, n.Name()), ": "...), n)
	}
	return append(dst, '}')
}

// absent reports whether the next value is null or an empty list.
func (n *node) absent() bool { return n.leaves[0].peek().DefinitionLevel() < n.MaxDefinitionLevel() }

// isEntry reports whether the node is the repeated key-value pair of a Parquet map with string keys.
func (n *node) isEntry() bool {
	return n.Repeated() && n.Name() == "key_value" && len(n.children) == 2 && n.children[0].Leaf() && n.leaves[0].isText
}

// appendSparse appends the next value of a schema field as JSON. Unlike appendField, it omits the null members of
// structs, and writes maps as objects.
func (r *Reader) appendSparse(dst []byte, n *node) []byte {
	brackets, first := "[]", n.leaves[0]
	if n.isEntry() {
		brackets = "{}"
	}
	switch absent := n.absent(); {
	case absent && n.Repeated():
		n.skip()
		return append(dst, brackets...)
	case absent:
		n.skip()
		return append(dst, "null"...)
	case !n.Repeated():
		return r.appendSparseValue(dst, n)
	}
	dst = r.appendSparseValue(append(dst, brackets[0]), n)
	for r.err == nil && first.more() && first.peek().RepetitionLevel() == n.MaxRepetitionLevel() {
		dst = r.appendSparseValue(append(dst, ", "...), n)
		if len(dst) > maxRow {
			r.err = fmt.Errorf("a list in column %q is larger than %d MiB", first.name, maxRow>>20)
		}
	}
	return append(dst, brackets[1])
}

func (r *Reader) appendSparseValue(dst []byte, n *node) []byte {
	switch {
	case n.isEntry():
		return r.appendSparse(append(r.appendSparse(dst, n.children[0]), ": "...), n.children[1])
	case n.isList(), n.Repeated() && len(n.children) == 1:
		return r.appendSparse(dst, n.children[0])
	case !n.Leaf():
		return r.appendMembers(dst, n.children)
	}
	v, start := n.leaves[0].take(), len(dst)
	if t := n.Type().LogicalType(); t != nil && v.Kind() == parquet.ByteArray {
		if _, isJSON := t.Value.(*format.JsonType); isJSON && json.Valid(v.ByteArray()) {
			return append(dst, v.ByteArray()...)
		}
	}
	dst = n.leaves[0].appendJSON(dst, v)
	if slices.Contains([]parquet.Kind{parquet.Float, parquet.Double}, v.Kind()) && len(bytes.Trim(dst[start:], "-0123456789")) == 0 {
		dst = append(dst, ".0"...)
	}
	return dst
}
