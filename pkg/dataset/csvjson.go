package dataset

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// namedJSON reports whether the name of a file is that of a JSON document.
func namedJSON(name string) bool {
	switch path.Ext(strings.TrimSuffix(strings.ToLower(name), ".gz")) {
	case ".json", ".jsonl", ".ndjson":
		return true
	}
	return false
}

// beginJSON reads a JSON document as a table. Objects name the columns; lists are rows as a
// text file has them.
func (r *csvRows) beginJSON(wanted []shard.Column) error {
	rows, err := textfile.NewJSONRows(r.text.Reader, strings.TrimPrefix(r.src.path, "data."))
	var known *Error
	switch {
	case errors.As(err, &known):
		return err
	case err != nil:
		return r.src.bad("%v", err)
	}
	if len(r.opts.MissingWords) > 0 {
		rows.Null = r.opts.MissingWords[0]
	}
	r.in, r.whole = rows, true
	if !rows.Lines() {
		r.src.record = &r.number
	}
	if r.names = rows.Names(); r.names == nil {
		if err := r.header(); err != nil {
			return err
		}
	}
	for _, want := range wanted {
		if at := column(r.names, want.Name); at >= 0 {
			r.names[at] = want.Name
		}
	}
	r.target = slices.Index(r.names, r.opts.classTarget())
	for _, name := range r.names {
		r.columns = append(r.columns, csvNumbers{Numbers: textfile.Numbers{Fixed: true}, isNumber: r.opts.isNumeric(name)})
	}
	return nil
}
