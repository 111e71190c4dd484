package provenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// This file diagnoses tables that the model's recorded job can no longer read, for example because a column was
// renamed.

// Unreadable is the error that [Locate] returns if the recorded job cannot read the table that is most likely its data.
type Unreadable struct {
	Field, File string
	// Differences describes how the table has changed since training.
	Differences []string
}

func (u *Unreadable) Error() string { return strings.Join(u.Differences, "; ") }

// misfit describes a table that may be a model's training data, because it has at least half of the job's columns, but
// that the job cannot read.
type misfit struct {
	attempt
	rows int64
	// missing lists the job's columns that the table lacks. extra lists the table's columns that the job does not
	// mention.
	missing, extra []string
}

// isNearerThan reports whether this unreadable table is more likely to be the job's data than the best readable
// candidate.
func (m *misfit) isNearerThan(readable attempt) bool {
	order := slices.Compare(m.distance, readable.distance)
	return readable.spec == nil || order < 0 || order == 0 && len(m.missing) > 0
}

// tableOptions returns the CSV options of a job that reads a table or a time series. It returns nil for other data
// formats.
func tableOptions(spec *job.Spec) *dataset.CSV {
	switch o := spec.Data.Options.(type) {
	case *dataset.CSV:
		return o
	case *dataset.Series:
		return &o.CSV
	}
	return nil
}

// namedColumns returns the names of all table columns that the job mentions.
func namedColumns(spec *job.Spec) []string {
	typed := spec.Keys("data.columns")
	return append(typed, without(columnsWithRoles(spec), typed)...)
}

// columnsWithRoles returns the columns that a job mentions outside of data.columns, such as its target and the group
// columns of its splits.
func columnsWithRoles(spec *job.Spec) (names []string) {
	var add func(value any)
	add = func(value any) {
		switch v := value.(type) {
		case string:
			if !slices.Contains(names, v) {
				names = append(names, v)
			}
		case []any:
			for _, item := range v {
				add(item)
			}
		case map[string]any:
			for _, key := range slices.Sorted(maps.Keys(v)) {
				add(v[key])
			}
		}
	}

	for _, field := range strings.Fields("target inputs weight time by known test.group test.time validation.group validation.time") {
		add(spec.Value("data." + field))
	}
	return names
}

// examine reads a file that the job failed to read as a plain table, to compare its columns with the job's. It returns
// nil unless the table has at least half of the job's columns.
func (s search) examine(ctx context.Context, a attempt) *misfit {
	o := tableOptions(a.spec)
	if o == nil {
		return nil
	}
	plain := a.spec.Data
	plain.Train, plain.Validation, plain.Test = filesOf(a.spec, s.split), dataset.Files{}, dataset.Files{}
	plain.Options = &dataset.CSV{Header: o.Header, Names: o.Names, Separator: o.Separator, Quotes: o.Quotes, Sheet: o.Sheet, Encoding: o.Encoding, Rules: o.Rules}
	t, err := dataset.Profile(ctx, plain, s.root)
	if err != nil {
		return nil
	}

	m, named := &misfit{attempt: a, rows: t.Rows}, namedColumns(a.spec)
	for _, c := range t.Columns {
		if c.Name != "" && !slices.Contains(named, c.Name) {
			m.extra = append(m.extra, c.Name)
		}
	}
	m.missing = slices.DeleteFunc(slices.Clone(named), func(name string) bool { return t.Column(name) != nil })
	if len(named) == 0 || 2*len(m.missing) > len(named) {
		return nil
	}
	return m
}

// nearestMisfit examines the files that the job failed to read. It returns the table whose row count is closest to the
// count that the model recorded, or nil if none of the files resembles the job's table.
func (s search) nearestMisfit(ctx context.Context, failed []attempt) (nearest *misfit) {
	for _, a := range failed {
		m := s.examine(ctx, a)
		if m == nil {
			continue
		}
		m.distance = []int64{0, difference(m.rows, s.rows)}
		if nearest == nil || cmp.Or(slices.Compare(m.distance, nearest.distance), len(m.missing)-len(nearest.missing)) < 0 {
			nearest = m
		}
	}
	return nearest
}

// withoutIgnored tries again to read a table that the job could not read. If the table lacks columns that the job
// ignores anyway, it first removes those columns from the job. Their absence is harmless, because they do not affect
// the records.
func (s search) withoutIgnored(ctx context.Context, m *misfit) attempt {
	types, _ := m.spec.Value("data.columns").(map[string]any)
	needed := columnsWithRoles(m.spec)
	m.missing = slices.DeleteFunc(m.missing, func(name string) bool {
		ignored := types[name] == profile.Ignore && !slices.Contains(needed, name)
		if ignored {
			delete(types, name)
		}
		return ignored
	})
	if len(types) == len(m.spec.Keys("data.columns")) {
		return m.attempt
	}
	return s.retry(ctx, m.attempt, job.Setting{Path: "data.columns", Value: types})
}

// explain describes how an unreadable table differs from the one used in training. Before it reports that columns were
// only added or renamed, it confirms that guess by reading the table with a correspondingly adjusted job.
func (s search) explain(ctx context.Context, m *misfit) *Unreadable {
	field := "data." + string(s.split)
	only := func(format string, args ...any) *Unreadable {
		return &Unreadable{field, filesOf(m.spec, s.split).Path, []string{field + " " + fmt.Sprintf(format, args...)}}
	}

	switch {
	case len(m.missing) == 0 && len(m.extra) > 0 && s.retry(ctx, m.attempt, ignoring(m.spec, m.extra)).exact:
		return only("has the new %s; apart from that, its records are the recorded ones", columnList(m.extra))
	case len(m.missing) == 0:
		return only("has the columns that the job expects, but cannot be read: %s", cause(m.err))
	case len(m.extra) == 0:
		return only("lacks the %s", columnList(m.missing))
	case len(m.missing) == len(m.extra) && s.retry(ctx, m.attempt, renaming(m.spec, m.missing, m.extra)...).exact:
		return only("has the %s renamed to %s; apart from that, its records are the recorded ones", columnList(m.missing), quoted(m.extra))
	}
	return only("lacks the %s, and has the %s, which the job does not name", columnList(m.missing), columnList(m.extra))
}

// cause returns the message of the first problem in a job validation error, without its line number in the recorded
// job. For other errors it returns the whole message.
func cause(err error) string {
	if problems, ok := errors.AsType[job.Problems](err); ok && len(problems) > 0 {
		return problems[0].Message
	}
	return err.Error()
}

// ignoring returns the setting that makes a job ignore the given columns.
func ignoring(spec *job.Spec, columns []string) job.Setting {
	types := map[string]any{}
	if given, ok := spec.Value("data.columns").(map[string]any); ok {
		types = given
	}
	for _, name := range columns {
		types[name] = profile.Ignore
	}
	return job.Setting{Path: "data.columns", Value: types}
}

// renaming returns the settings that rename column from[i] to to[i] throughout a job. That includes the network inputs
// that are named after the column.
func renaming(spec *job.Spec, from, to []string) (settings []job.Setting) {
	rename := func(name string) string {
		if i := slices.Index(from, name); i >= 0 {
			return to[i]
		}
		return name
	}
	var replace func(value any) any
	replace = func(value any) any {
		switch v := value.(type) {
		case string:
			return rename(v)
		case []any:
			for i := range v {
				v[i] = replace(v[i])
			}
		case map[string]any:
			renamed := map[string]any{}
			for key, item := range v {
				renamed[rename(key)] = replace(item)
			}
			return renamed
		}
		return value
	}

	for _, field := range []string{"data", "model", "outputs"} {
		settings = append(settings, job.Setting{Path: field, Value: replace(spec.Value(field))})
	}
	return settings
}

// maxNames is the maximum number of columns or values that a message lists.
const maxNames = 5

// columnList returns `column "a"` or `columns "a", "b"`.
func columnList(names []string) string {
	if len(names) == 1 {
		return "column " + quoted(names)
	}
	return "columns " + quoted(names)
}

func quoted(names []string) string {
	var items []string
	for _, name := range names[:min(len(names), maxNames)] {
		items = append(items, fmt.Sprintf("%.60q", name))
	}
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(items, ", "), len(names)-maxNames)
	}
	return strings.Join(items, ", ")
}
