package tables

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Profile reads a table and infers its column types, header and separator. The boolean result is true if it checked for
// the existence of files that the table refers to. The profile then depends on more than the table itself.
func Profile(ctx context.Context, given CSV, series bool, e *core.Env, from core.Split) (_ *profile.Table, namesFiles bool, err error) {
	given = Sniffing(given)
	s := csvSource{WithDefaults(&given), e, from}
	t, namesFiles, err := s.profile(ctx, series)
	if err == nil && namesFiles && !series {
		err = s.findImages(ctx, t)
	}
	return t, namesFiles, err
}

// maxProfiledColumns is the maximum number of columns in a table whose types are inferred.
const maxProfiledColumns = 100_000

func (s csvSource) profile(ctx context.Context, series bool) (_ *profile.Table, namesFiles bool, err error) {
	o := s.opts
	s.Part = partition.Part{Skip: s.Part.Skip, Take: s.Part.Take}
	rows, err := s.namedRows(ctx, "profiling")
	if err != nil {
		return nil, false, err
	}
	defer rows.Close()
	if len(rows.Names) > maxProfiledColumns {
		return nil, false, rows.Source.Errorf("the table has %d columns, but types are inferred for at most %d; remove columns, such as those that vary least, or transpose a table that has a column for each record",
			len(rows.Names), maxProfiledColumns)
	}

	numbers, images := &numberSniffer{rows: rows}, newImageReader(s.env, s.Split)
	types := featureTypes(rows)
	maps.Copy(types, o.Columns)
	p := profile.New(profile.Config{Names: rows.Names, Targets: TargetNames(o), Types: types, Dates: o.Dates, Rules: int(o.rules()), Parse: numbers.parse, Packed: rows.TakeDecimal,
		MissingWords: o.MissingWords, Coerce: o.Coerce, Skip: s.Part.Skip, KeepSorted: series || len(o.Inputs) > 0, Series: series,
		Units:         func(at int) *cell.Units { return &rows.Columns[at].Units },
		MissingNumber: o.noNumber,
		Exists: func(path string) bool {
			namesFiles = true
			return images != nil && images.isFile(images.resolveIn(".", path))
		}})
	field := func(at int) string { return profiledField(rows, at) }
	for err := rows.Next(); err != io.EOF; err = rows.Next() {
		if err != nil {
			return nil, false, err
		}
		p.Add(field)
	}
	t := p.Table()
	if t.Rows == 0 {
		return nil, false, rows.Source.Errorf("the table has a header but no records")
	}
	t.File, t.Encoding, t.Separator, t.Header = s.Files.Path, rows.Encoding(), rows.Separator(), rows.Options.Header
	t.Skipped = core.SkippedRows(rows)
	for _, n := range rows.Notes {
		// This note explains why the targets are missing, so it replaces the general warning about missing targets.
		if finding.Kind(n.Kind()) == finding.Unlabeled {
			t.Warnings = slices.DeleteFunc(t.Warnings, func(w profile.Warning) bool { return w.Kind == finding.NoTarget })
		}
		t.Warnings = append(t.Warnings, profile.Warning{Message: (&core.Error{File: n.File, Line: n.Line, Msg: n.Message}).Error(), Kind: finding.Kind(n.Kind())})
	}
	numbers.warn(t)
	describeFeatures(t, rows, o.Columns)
	return t, namesFiles, nil
}

// numberSniffer tries to parse fields as numbers during type inference. Instead of failing on an ambiguous number such
// as 3.527, it assumes a decimal separator and remembers to warn about that.
type numberSniffer struct {
	rows      *tablefile.Rows
	ambiguous map[int]string // for each column, the first number whose decimal separator was ambiguous, such as 3.527
}

// decimal returns the decimal separator that usually goes with the file's field separator: a comma in
// semicolon-separated files, and a point otherwise.
func (n *numberSniffer) decimal() string {
	if n.rows.Reader.Format().Separator == ';' {
		return ","
	}
	return "."
}

func (n *numberSniffer) parse(at int, field string) (float64, bool) {
	if v, ok := n.rows.Plain(at); ok {
		return v, true
	}
	v, err := n.rows.Read(at, field)
	if errors.Is(err, cell.ErrDoubt) {
		if n.ambiguous[at] == "" {
			// Unlike Read, Parse scans the whole file, whose other rows may resolve the ambiguity.
			if v, err := n.rows.Parse(at, field); err == nil {
				return v, true
			}
			if n.ambiguous == nil {
				n.ambiguous = map[int]string{}
			}
			n.ambiguous[at] = strings.Clone(field)
		}
		point, comma := n.rows.Columns[at].Meanings(field)
		if n.decimal() == "," {
			return comma, true
		}
		return point, true
	}
	return v, err == nil && math.Abs(v) <= math.MaxFloat32
}

// warn adds a warning to t for each numeric column whose decimal separator had to be assumed.
func (n *numberSniffer) warn(t *profile.Table) {
	for at, c := range t.Columns {
		if field := n.ambiguous[at]; field != "" && c.Type == core.ColNumber {
			t.Decimal = n.decimal()
			t.Warnings = append(t.Warnings, profile.Warning{Column: c.Name,
				Message: fmt.Sprintf("%q is read with the decimal separator %q; set data.decimal if that is wrong", field, t.Decimal)})
		}
	}
}

// diagnose improves the error message after a field of the training table has failed to parse. It profiles the table
// and returns an error that lists the problems of all columns, along with the job options that solve them. If it finds
// no other problem, it returns the error that it was given.
func (s csvSource) diagnose(ctx context.Context, first error) error {
	t, _, err := s.profile(ctx, false)
	if err != nil {
		return first
	}
	d := diagnosis{opts: s.opts}
	for _, c := range t.Columns {
		if c.Name != "" && ColumnType(s.opts, c.Name) != core.ColIgnore {
			d.add(c)
		}
	}
	if t.Dates != "" {
		d.problem("dates such as 01/02/2024 may begin with the day (dmy) or the month (mdy)")
	}
	// With only a few rows, a wrong column type cannot be distinguished from a typo.
	if len(d.problems) < 2 && (!d.mistyped || t.Rows < core.MinRows) {
		return first
	}
	return &core.Error{Path: "data.columns", File: s.Files.Path, Msg: fmt.Sprintf("the columns do not fit the job:\n  %s\nto fix this, set the following in the data section:\n  %s",
		strings.Join(d.problems, "\n  "), strings.Join(d.options(t), "\n  "))}
}

// diagnosis collects the problems that prevent a table's columns from being read as the job specifies, and the options
// that would fix them.
type diagnosis struct {
	opts                    *CSV
	problems, types, coerce []string
	mistyped, missing, many bool
}

func (d *diagnosis) problem(format string, args ...any) {
	d.problems = append(d.problems, fmt.Sprintf(format, args...))
}

// add records the problems of one profiled column. c.Type is the type from the job, or the inferred type if the job
// gives none.
func (d *diagnosis) add(c profile.Column) {
	o, name := d.opts, wording.YAML(c.Name)
	untyped := o.Columns[c.Name] == ""
	if untyped && c.Type == core.ColIgnore && (IsTarget(o, c.Name) || c.Name == o.Weight) {
		return
	}
	word := slices.IndexFunc(c.Examples, func(v profile.Count) bool {
		_, err := new(cell.Numbers).Read(v.Value)
		return errors.Is(err, cell.ErrNotNumber) && !tablefile.NoNumber(v.Value, o.rules())
	})
	switch {
	case untyped && c.Type != core.ColNumber && word >= 0:
		d.mistyped = true
		d.problem("%q has no type, but %q is not a number", c.Name, wording.Clip(c.Examples[word].Value))
	case untyped && c.Type == core.ColList:
		d.mistyped = true
		d.problem("%q has no type, but holds lists", c.Name)
	case c.Invalid > 0 && !slices.Contains(o.Coerce, c.Name):
		d.coerce = append(d.coerce, name)
		d.problem("%q: %s not a %s, such as %q", c.Name, wording.Are(int(c.Invalid), "value", "values"), typeName(c.Type, c.Unit), c.InvalidExample)
	}
	if c.Missing > 0 && c.Type != core.ColIgnore && o.Missing == "error" && o.output(c.Name).Target == "" && (c.Type != core.ColText || len(o.Inputs) == 0) {
		d.missing = true
		if c.Missing > c.Invalid {
			d.problem("%q is missing in %s", c.Name, wording.Plural(int(c.Missing-c.Invalid), "row"))
		}
	}
	if c.HighCardinality && c.Task == "" && o.MaxCategories == 0 && (untyped || c.Distinct > maxCategories) {
		d.many = true
	}
	// The target holds only numbers, so the user may really intend a regression.
	if c.Task != "" && c.Type != core.ColList && word < 0 {
		if c.Task == profile.Binary && !slices.ContainsFunc(c.Examples, func(v profile.Count) bool { return cell.Canonical(v.Value) == "1" }) {
			return
		}
		c.Reason += "; leave out for a regression"
	}
	if untyped && c.Type != core.ColNumber {
		d.types = append(d.types, fmt.Sprintf("  %s: %s  # %s", name, c.Type, c.Reason))
	}
}

// options returns the lines of YAML that the user should add to the job's data section to solve the problems.
func (d *diagnosis) options(t *profile.Table) (lines []string) {
	if len(d.types) > 0 {
		lines = append(lines, "columns:")
		for _, name := range core.SortedKeys(d.opts.Columns) {
			lines = append(lines, fmt.Sprintf("  %s: %s", wording.YAML(name), d.opts.Columns[name]))
		}
		lines = append(lines, d.types...)
	}
	if len(d.coerce) > 0 {
		for _, name := range d.opts.Coerce {
			d.coerce = append(d.coerce, wording.YAML(name))
		}
		lines = append(lines, "coerce: ["+strings.Join(d.coerce, ", ")+"]  # other values count as missing")
	}
	if d.missing {
		lines = append(lines, "missing: median  # fills inputs, skips rows without a target")
	}
	if d.many {
		lines = append(lines, fmt.Sprintf("max_categories: %d", profile.MaxOneHot))
	}
	if t.Dates != "" {
		lines = append(lines, "dates: "+t.Dates)
	}
	return lines
}
