package interactions

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Interactions) each(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	if s.Unlabelled {
		return o.eachUser(ctx, e, s, m, f)
	}
	if len(s.Keep) > 0 {
		return &core.Error{Path: s.Path, File: s.Files.Path, Msg: "cannot copy input columns to the output, because the input has many rows per user " +
			"and the output has one. To copy columns, predict on a table with one row per user"}
	}
	l, err := o.read(ctx, e, s, &m.Fit)
	if err != nil {
		return err
	}
	from, err := o.source(ctx, e, s, m, l)
	if err != nil {
		return err
	}
	c, number := &recordEncoder{m: m, repeats: o.Repeats}, int64(0)
	for at := range from.cuts {
		r := c.encode(at)
		r.Number, number = number, number+1
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := f(&r); err != nil {
			return err
		}
	}
	return nil
}

// eachUser reads a table of users for prediction, and calls f with one record per row. If the table also has an item
// column, it calls f once per user instead, in the order of the users' first rows.
func (o *Interactions) eachUser(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	rows, at, err := o.open(ctx, e, s, &m.Fit, userColumn+1)
	if err != nil {
		return err
	}
	defer rows.Close()
	keep, err := rows.Find(s.Keep)
	if err != nil {
		return err
	}
	x := o.newExtender(m)
	x.begin(rows, at)
	emit := func(r core.Record) (err error) {
		notes := r.Warnings
		r.Warnings = nil
		if r.Err == nil {
			r, err = x.complete(r)
		}
		if row, other := core.OfRow(err); other != nil {
			return other
		} else if row != nil {
			r.Err = row
		}
		for i := range r.Warnings {
			r.Warnings[i].File, r.Warnings[i].Line = rows.Source.Name, r.Line
		}
		r.Warnings = append(notes, r.Warnings...)
		return f(&r)
	}
	var waiting []core.Record
	for err = rows.Next(); err != io.EOF; err = rows.Next() {
		r := core.Record{Number: rows.Number, Line: rows.Line, File: rows.FileName(), ID: rows.ID(), Warnings: core.NewNotes(rows)}
		if r.Err, err = core.OfRow(err); err != nil {
			return err
		}
		r.Kept = rows.Take(keep)
		if r.Err == nil {
			r.User = strings.Clone(rows.Field(at[userColumn]))
		}
		if at[itemColumn] < 0 || !m.Fit.Interactions.Extensible {
			if err := emit(r); err != nil {
				return err
			}
		} else if r.Err != nil || x.add() {
			waiting = append(waiting, r)
		} else {
			last := &waiting[len(waiting)-1]
			last.Warnings = append(last.Warnings, r.Warnings...)
		}
	}
	x.end()
	for _, r := range waiting {
		if err := cmp.Or(ctx.Err(), emit(r)); err != nil {
			return err
		}
	}
	return nil
}

// values returns an encoder for prediction input that is passed as Go values. Each value becomes one record. The
// record's history includes the items that any value in the same stream gives for that user.
func (o *Interactions) values(m *shard.Manifest) (core.ValueEncoder, error) {
	x, options := o.newExtender(m), o.readOptions(&m.Fit, true)
	var columns []shard.Column
	for _, name := range o.columns() {
		columns = append(columns, shard.Column{Name: name})
	}
	return func(_ context.Context, values iter.Seq[any]) core.EncodeValue {
		x.begin(tablefile.InMemory(options, columns), nil)
		for value := range values {
			if rows, at, _ := o.rowsOf(value, m); at[itemColumn] >= 0 && m.Fit.Interactions.Extensible {
				for _, fields := range rows {
					x.r.at = at
					x.r.SetFields(fields)
					x.add()
				}
			}
		}
		x.end()
		return func(value any) (core.Record, error) {
			rows, at, err := o.rowsOf(value, m)
			x.r.at = at
			if err != nil {
				return core.Record{}, err
			}
			return x.complete(core.Record{User: strings.TrimSpace(rows[0][userColumn])})
		}
	}, nil
}

// rowsOf converts a Go value to table rows. The value is a user ID, or a map from column names to values. rowsOf
// returns one row per item, and at least one row. The fields of a row are indexed by role, such as userColumn. at[role]
// is -1 if the value lacks that column.
func (o *Interactions) rowsOf(value any, m *shard.Manifest) (rows [][]string, at []int, err error) {
	given, ok := value.(map[string]any)
	if !ok {
		given = map[string]any{o.User: value}
	}
	at = []int{userColumn, -1, -1, -1}
	if _, ok := given[o.User]; !ok {
		return nil, at, fmt.Errorf("the record has no column %q%s", o.User, suggest.DidYouMean(o.User, slices.Sorted(maps.Keys(given))))
	}
	for _, item := range itemsOf(given[o.Item]) {
		fields := make([]string, len(at))
		for role, name := range o.columns() {
			v, ok := given[name]
			if !ok || name == "" {
				continue
			}
			at[role] = role
			if role == itemColumn {
				v = item
			}
			if role == userColumn || m.Fit.Interactions.Extensible && item != nil {
				if fields[role], err = fieldOf(v); err != nil {
					return nil, at, fmt.Errorf("column %q %w", name, err)
				}
			}
		}
		rows = append(rows, fields)
	}
	return rows, at, nil
}

// itemsOf returns the elements of value if it is a slice, and otherwise a list that holds only value. For an empty
// slice it returns a single nil element.
func itemsOf(value any) []any {
	list := reflect.ValueOf(value)
	if _, bytes := value.([]byte); bytes || list.Kind() != reflect.Slice {
		return []any{value}
	}
	items := make([]any, max(list.Len(), 1))
	for i := range list.Len() {
		items[i] = list.Index(i).Interface()
	}
	return items
}

// fieldOf formats a Go value as it would appear in a table cell.
func fieldOf(value any) (string, error) {
	switch v := value.(type) {
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), nil
	case []any, []string, []byte, map[string]any, textfile.Nested:
		return "", fmt.Errorf("must be a string or a number, but it is %s", wording.Kind(v))
	}
	return tables.FieldOf(&tables.CSV{}, value)
}
