package interactions

import (
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Interactions) each(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	if s.Unlabelled {
		return o.eachUser(ctx, e, s, m, f)
	}
	if len(s.Keep) > 0 {
		return &core.Error{Path: s.Path, File: s.Files.Path, Msg: "a record is a user with many rows, so it has no column to keep; give a table of users as new records"}
	}
	l, err := o.read(ctx, e, s, &m.Fit.Interactions.MinRating)
	if err != nil {
		return err
	}
	from, err := o.source(ctx, e, s, m, l)
	if err != nil {
		return err
	}
	c, number := &recordEncoder{m: m}, int64(0)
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

// eachUser calls f with a record for each row of a table of users.
func (o *Interactions) eachUser(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	rows, at, err := o.open(ctx, e, s, userColumn+1)
	if err != nil {
		return err
	}
	defer rows.Close()
	c := &recordEncoder{m: m}
	keep, err := rows.Find(s.Keep)
	for err == nil {
		var r core.Record
		switch err = rows.Next(); {
		case err == io.EOF:
			return nil
		case err == nil:
			r, err = o.user(c, rows.Field(at[userColumn]))
		default:
			if r.Err, _ = core.OfRow(err); r.Err != nil {
				err = nil
			}
		}
		if err != nil {
			return err
		}
		r.Number, r.Line, r.File, r.Kept = rows.Number, rows.Line, rows.FileName(), rows.Take(keep)
		for i := range r.Warnings {
			r.Warnings[i].File, r.Warnings[i].Line = rows.Source.Name, rows.Line
		}
		err = f(&r)
	}
	return err
}

// user returns the record of a user with their whole history.
func (o *Interactions) user(c *recordEncoder, field string) (core.Record, error) {
	name := strings.Clone(field)
	past, err := index(c.m.Fit.Interactions.Histories).find(cell.Canonical(name), len(c.m.Fit.Classes))
	r := c.encode(cut{user: name, past: past})
	if past == nil {
		r.Warnings = []core.Warning{{Field: "data.user", Message: fmt.Sprintf("%s %q is not in the training data, and gets the most popular items", o.User, wording.Clip(name))}}
	}
	return r, err
}

func (o *Interactions) values(m *shard.Manifest) (core.ValueEncoder, error) {
	c := &recordEncoder{m: m}
	return func(context.Context, iter.Seq[any]) core.EncodeValue {
		return func(value any) (core.Record, error) {
			field, err := o.idOf(value)
			if err != nil {
				return core.Record{}, err
			}
			return o.user(c, strings.TrimSpace(field))
		}
	}, nil
}

// idOf takes the id of a user, or a map with it.
func (o *Interactions) idOf(value any) (string, error) {
	if row, ok := value.(map[string]any); ok {
		if value, ok = row[o.User]; !ok {
			return "", fmt.Errorf("has no column %q%s", o.User, suggest.DidYouMean(o.User, slices.Sorted(maps.Keys(row))))
		}
	}
	switch v := value.(type) {
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), nil
	case []any, []string, []byte, map[string]any:
		return "", fmt.Errorf("column %q is a %T; expected a text or a number", o.User, v)
	}
	return tables.FieldOf(&tables.CSV{}, value)
}
