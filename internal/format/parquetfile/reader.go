// Package parquetfile reads and writes Parquet files as rows of text fields.
//
// Each member of a struct becomes a separate column, such as address.city. Lists and maps are returned as JSON.
// Timestamps with a time zone are returned in UTC, durations in seconds, and binary data that is not text as a data
// URL.
//
// Only one page of each column is in memory at a time. The sizes that a file declares are checked before any memory is
// allocated for them.
package parquetfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Magic is the signature at the start of every unencrypted Parquet file.
const Magic = "PAR1"

// maxRow is the maximum size of a row's text, in bytes.
const maxRow = 64 << 20

// Reader reads the rows of a Parquet file.
//
// Other packages should hold a Reader behind an interface, and keep it out of their struct fields and method
// signatures. Every package that can reach it through a type compiles parquet-go's generics again, which takes a
// second.
type Reader struct {
	raw     io.ReaderAt
	file    *parquet.File
	names   []string
	columns []*node
	leaves  []*leaf
	only    *leaf // If only one column is to be read, this field points to it. It is nil if all columns are read.

	roots       []*node // roots are the top-level fields of the schema.
	featuresErr error
	joinsImages bool // joinsImages is true if a Hugging Face Image struct is presented as a single column.

	group int   // group is the index of the next row group.
	left  int64 // left is the number of unread rows in the current row group.
	row   cell.Row
	err   error
}

// node is a field in the tree of a Parquet schema.
type node struct {
	*parquet.Column
	children []*node
	leaves   []*leaf // leaves are all primitive columns in the node's subtree.

	classes []string // classes holds the class names if the field is a Hugging Face ClassLabel or a list of them.
	isImage bool
}

// Open reads the schema of a Parquet file, and returns a reader for its rows.
func Open(file io.ReaderAt, size int64) (r *Reader, err error) {
	defer recoverCorrupt(&err)
	if err := checkFooter(file, size); err != nil {
		return nil, corrupt(err)
	}
	f, err := parquet.OpenFile(file, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, corrupt(err)
	}
	r = &Reader{raw: file, file: f}
	// Collect the schema elements of the primitive columns, which hold their logical types.
	var elements []*format.SchemaElement
	for i, e := range f.Metadata().Schema {
		if e.Type.Valid && e.NumChildren.V == 0 {
			elements = append(elements, &f.Metadata().Schema[i])
		}
	}
	var units map[string][]time.Duration
	if schema, ok := f.Lookup(arrowSchemaKey); ok {
		if units, err = durationUnits(schema); err != nil {
			return nil, corrupt(err)
		}
	}
	for _, c := range f.Root().Columns() {
		n := r.newNode(c, elements)
		n.setDurations(units[c.Name()])
		r.roots = append(r.roots, n)
		r.addColumns("", n)
	}
	if metadata, ok := f.Lookup(featuresKey); ok {
		r.featuresErr = r.readFeatures(metadata)
	}
	if len(r.columns) == 0 {
		return nil, errors.New("is a Parquet file without columns; export the table again")
	}
	return r, nil
}

// Rows returns the number of rows according to the file's footer.
func (r *Reader) Rows() (n int64) {
	for _, group := range r.file.RowGroups() {
		n += group.NumRows()
	}
	return n
}

func corrupt(err error) error {
	return fmt.Errorf("is an incomplete or corrupt Parquet file (%w); copy or write it again", err)
}

// recoverCorrupt turns a panic into an error: the library panics on some corrupt files.
func recoverCorrupt(err *error) {
	if p := recover(); p != nil {
		*err = corrupt(fmt.Errorf("%v", p))
	}
}

func (r *Reader) newNode(c *parquet.Column, elements []*format.SchemaElement) *node {
	n := &node{Column: c}
	if c.Leaf() {
		n.leaves = []*leaf{newLeaf(c, elements[c.Index()], &r.err)}
		r.leaves = append(r.leaves, n.leaves[0])
	}
	for _, child := range c.Columns() {
		if child := r.newNode(child, elements); len(child.leaves) > 0 {
			n.children, n.leaves = append(n.children, child), append(n.leaves, child.leaves...)
		}
	}
	return n
}

// setDurations makes the node's duration columns return seconds, given the unit of each of its primitive columns. It
// ignores units that do not match the columns, because a program that copies a table may have kept another table's
// Arrow schema.
func (n *node) setDurations(units []time.Duration) {
	if len(units) != len(n.leaves) {
		return
	}
	for i, l := range n.leaves {
		if unit := units[i]; unit != 0 && l.isInt64 {
			l.append = func(dst []byte, v parquet.Value) []byte { return cell.AppendSeconds(dst, v.Int64(), unit) }
			l.scaled = unit != time.Second
		}
	}
}

// addColumns adds a table column for a schema field, or one for each member if the field is a struct. An unnamed pandas
// index gets the name "index" if it holds times and no other column has that name. Otherwise its name is empty.
func (r *Reader) addColumns(prefix string, n *node) {
	name := prefix + n.Name()
	if n.isStruct() && !(n.isImage && r.joinsImages) {
		for _, child := range n.children {
			r.addColumns(name+".", child)
		}
		return
	}
	if strings.HasPrefix(name, "__index_level_") || name == "__null_dask_index__" {
		name = ""
		if n.Leaf() && n.leaves[0].isTime && r.file.Root().Column("index") == nil {
			name = "index"
		}
	}
	if len(n.leaves) > 0 {
		r.names, r.columns = append(r.names, name), append(r.columns, n)
	}
}

func (n *node) isStruct() bool { return !n.Leaf() && !n.Repeated() && !n.isList() }

// isList reports whether the node is a Parquet list or map, that is, a group whose only child is a repeated field.
func (n *node) isList() bool { return len(n.children) == 1 && n.children[0].Repeated() }

// Names returns the names of the columns.
func (r *Reader) Names() []string { return r.names }

// IsFloat reports whether a column holds floating-point numbers.
func (r *Reader) IsFloat(column int) bool {
	n := r.columns[column]
	return n.Leaf() && !n.Repeated() && (n.Type().Kind() == parquet.Float || n.Type().Kind() == parquet.Double)
}

// KeepUnits makes the reader return durations as the integers that the file stores, instead of converting them to
// seconds.
func (r *Reader) KeepUnits() {
	for _, l := range r.leaves {
		if l.scaled {
			l.append = appendPhysical
		}
	}
}

// Durations returns the indices of the columns that store durations in a unit other than seconds.
func (r *Reader) Durations() (columns []int) {
	for i, n := range r.columns {
		if slices.ContainsFunc(n.leaves, func(l *leaf) bool { return l.scaled }) {
			columns = append(columns, i)
		}
	}
	return columns
}

// IsText reports whether a column holds strings.
func (r *Reader) IsText(column int) bool {
	n := r.columns[column]
	return n.Leaf() && !n.Repeated() && n.Type().Kind() == parquet.ByteArray && n.leaves[0].isText
}

// Periods finds the columns that hold pandas periods, and maps their names to their dtypes, such as period[M]. The
// values in such a column are integers that count periods since 1970.
func (r *Reader) Periods() map[string]string {
	var table struct {
		Columns []struct {
			Name string `json:"field_name"`
			Type string `json:"numpy_type"`
		}
	}
	text, _ := r.file.Lookup("pandas")
	_ = json.Unmarshal([]byte(text), &table) // Ignore the error: the rows can be read without the pandas metadata.
	periods := map[string]string{}
	for _, c := range table.Columns {
		if at := slices.Index(r.names, c.Name); at >= 0 && strings.HasPrefix(c.Type, "period[") && r.columns[at].leaves[0].isInt64 && !r.columns[at].leaves[0].isTime {
			periods[c.Name] = c.Type
		}
	}
	return periods
}

// Next returns the fields of the next row, or io.EOF after the last row. The next call reuses the returned slice.
func (r *Reader) Next() (fields []string, err error) {
	defer recoverCorrupt(&err)
	if err := r.beginRow(); err != nil {
		return nil, err
	}
	for _, n := range r.columns {
		switch {
		case r.err != nil:
		case n.isImage:
			r.row.Text = n.appendImage(r.row.Text)
		case n.Leaf() && !n.Repeated():
			if v := n.leaves[0].take(); !v.IsNull() {
				r.row.Text = n.leaves[0].append(r.row.Text, v)
			}
		case n.leaves[0].peek().RepetitionLevel() != 0:
			r.err = fmt.Errorf("a row of column %q begins within a list", n.leaves[0].name)
		case n.leaves[0].peek().DefinitionLevel() < n.MaxDefinitionLevel() && !n.Repeated():
			n.skip()
		default:
			r.row.Text = r.appendField(r.row.Text, n)
		}
		r.row.End()
	}
	r.left--
	if r.err != nil {
		return nil, corrupt(r.err)
	}
	return r.row.Fields(), nil
}

// beginRow opens the next row group if the current one is exhausted. It returns io.EOF if no rows remain.
func (r *Reader) beginRow() error {
	for r.left <= 0 && r.err == nil {
		if r.group == len(r.file.RowGroups()) {
			return io.EOF
		}
		r.err = r.nextGroup()
	}
	return nil
}

func (r *Reader) nextGroup() error {
	group, meta := r.file.RowGroups()[r.group], &r.file.Metadata().RowGroups[r.group]
	r.group++
	r.left = group.NumRows()
	if r.left == 0 {
		return nil
	}
	for i, l := range r.leaves {
		if r.only != nil && l != r.only {
			continue
		}
		if err := checkPages(r.raw, r.file.Size(), &meta.Columns[i].MetaData); err != nil {
			return fmt.Errorf("column %q: %w", l.name, err)
		}
		l.start(group.ColumnChunks()[i].Pages())
	}
	return nil
}

// skip consumes a null or an empty list. Parquet stores either as one value in each primitive column below the node.
func (n *node) skip() {
	for _, l := range n.leaves {
		l.take()
	}
}

// appendField appends the next value of a schema field as JSON. Parquet's definition levels show which values are null
// or empty, and its repetition levels show where a list continues.
func (r *Reader) appendField(dst []byte, n *node) []byte {
	first := n.leaves[0]
	absent := first.peek().DefinitionLevel() < n.MaxDefinitionLevel()
	switch {
	case absent && n.Repeated():
		n.skip()
		return append(dst, "[]"...)
	case absent:
		n.skip()
		return append(dst, "null"...)
	case !n.Repeated():
		return r.appendValue(dst, n)
	}
	dst = r.appendValue(append(dst, '['), n)
	for r.err == nil && first.more() && first.peek().RepetitionLevel() == n.MaxRepetitionLevel() {
		dst = r.appendValue(append(dst, ", "...), n)
		if len(dst) > maxRow {
			r.err = fmt.Errorf("a list in column %q is larger than %d MiB", first.name, maxRow>>20)
		}
	}
	return append(dst, ']')
}

// appendValue appends one non-null value of a schema field as JSON.
func (r *Reader) appendValue(dst []byte, n *node) []byte {
	switch {
	case n.Leaf():
		return n.leaves[0].appendJSON(dst, n.leaves[0].take())
	case n.isList(), n.Repeated() && len(n.children) == 1:
		return r.appendField(dst, n.children[0])
	}
	dst = append(dst, '{')
	for i, child := range n.children {
		if i > 0 {
			dst = append(dst, ", "...)
		}
		dst = r.appendField(append(appendQuoted(dst, child.Name()), ": "...), child)
	}
	return append(dst, '}')
}
