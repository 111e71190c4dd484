package dataset

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The bounds on words: beyond them a column is no category. Words travel in the
// manifest.
const (
	mostCategories = 10_000
	mostClasses    = 1 << 16
	mostIDs        = 200_000
)

func (o *CSV) fit(ctx context.Context, e *env, s split, m *shard.Manifest) (*table, error) {
	o = o.withDefaults()
	var draws *classDraws
	if (s.part.fraction > 0 || s.part.held.fraction > 0) && o.kind(o.classTarget()) == colCategory && !o.echo && s.part.group == "" {
		draws = &classDraws{part: s.part, stratify: s.part.stratify}
	}
	err := o.learn(ctx, e, s, m, draws)
	if draws == nil || err != nil {
		return nil, err
	}
	s.part.borders, s.part.held.borders = draws.borders()
	if len(s.part.borders)+len(s.part.held.borders) == 0 {
		return nil, nil
	}
	*m = shard.Manifest{Version: m.Version, Format: m.Format, Split: m.Split, Borders: s.part.borders, HeldBorders: s.part.held.borders}
	return nil, o.learn(ctx, e, s, m, nil)
}

// learn reads a split and makes the fit. It adds all records to draws, if there are any.
func (o *CSV) learn(ctx context.Context, e *env, s split, m *shard.Manifest, draws *classDraws) error {
	rows, err := o.rows(ctx, e, s, o.named())
	if err != nil {
		return err
	}
	defer rows.Close()
	if err := o.checkNames(rows, s); err != nil {
		return err
	}
	rows.all = draws != nil
	learners := o.learners(rows)
	for {
		err := rows.next()
		if err == io.EOF {
			return o.conclude(rows, learners, m)
		}
		if err != nil {
			return err
		}
		missing := func(l *learner) bool { return !l.masked && rows.missing(l.at, rows.field(l.at)) }
		if o.Missing == "drop" && !o.echo && slices.ContainsFunc(learners, missing) {
			continue
		}
		if draws != nil {
			draws.add(rows.number, rows.class())
		}
		for _, l := range learners {
			if !rows.kept {
				break
			}
			if err := l.see(rows); err != nil {
				return err
			}
		}
	}
}

// named returns the columns that the job names. How their numbers are written is not
// known yet.
func (o *CSV) named() []shard.Column {
	names := slices.Concat(sortedKeys(o.Columns), o.targetNames(), o.inputColumns(), o.masks())
	if o.Weight != "" {
		names = append(names, o.Weight)
	}
	columns := make([]shard.Column, len(names))
	for i, name := range names {
		columns[i] = shard.Column{Name: name, Decimal: textfile.NoDecimals}
	}
	return columns
}

// checkNames compares the columns that the job names with those of the file.
func (o *CSV) checkNames(rows *csvRows, s split) error {
	var errs Errors
	unknown := func(path, name string) {
		if slices.Contains(rows.names, name) {
			return
		}
		e := &Error{Path: path, Msg: fmt.Sprintf("%s has no column %q%s", s.files.Path, name, suggest.DidYouMean(name, rows.names))}
		if len(errs) == 0 {
			e.Msg += "; its columns are " + clipList(rows.names)
		}
		errs = append(errs, e)
	}
	for _, name := range o.targetNames() {
		unknown("data.target", name)
	}
	for _, name := range o.inputColumns() {
		unknown("data.inputs."+o.inputOfColumn(name), name)
	}
	for i, out := range o.Outputs {
		if out.Mask != "" {
			unknown(fmt.Sprintf("outputs[%d].mask", i), out.Mask)
		}
	}
	if o.Weight != "" {
		unknown("data.weight", o.Weight)
	}
	for _, name := range sortedKeys(o.Columns) {
		unknown("data.columns."+name, name)
	}
	if len(errs) > 0 {
		return errs
	}
	return nil
}

// learner feeds the values of a column to its fitter.
type learner struct {
	encoder.Fitter
	opts       *CSV
	at         int
	name, kind string
	masked     bool // a named target
	mask       int  // the field of its mask, or -1
	values     int64
}

// learners returns a learner for each column that is read: in the order of the named inputs, or
// else of the file.
func (o *CSV) learners(rows *csvRows) []*learner {
	var all []*learner
	text := o.Text.fitter() // all texts share a vocabulary
	for at, name := range rows.names {
		l := &learner{opts: o, at: at, name: name, kind: o.kind(name), masked: o.output(name).Target != "", mask: o.maskField(rows, name)}
		switch {
		case l.kind == colIgnore || name == "":
			continue
		case l.kind == colText:
			l.Fitter = text
		case l.kind == colID:
			l.Fitter = &encoder.CategoryFitter{Max: mostIDs}
		case l.kind == colCategory && o.isTarget(name):
			l.Fitter = &encoder.CategoryFitter{Max: mostClasses}
		case l.kind == colCategory:
			l.Fitter = &encoder.CategoryFitter{Max: mostCategories}
		default:
			l.Fitter = o.numberFitter(name)
		}
		all = append(all, l)
	}
	order := o.inputColumns()
	slices.SortStableFunc(all, func(a, b *learner) int { return slices.Index(order, a.name) - slices.Index(order, b.name) })
	return all
}

func (o *CSV) numberFitter(name string) *encoder.NumberFitter {
	f := &encoder.NumberFitter{Normalize: o.Normalise, Impute: o.Missing}
	if o.Missing == "last" { // the first row of a series has none before it
		f.Impute = "mean"
	}
	if o.output(name).Unscaled {
		f.Normalize = "none"
	} else if o.isTarget(name) {
		f.Normalize = o.NormaliseTarget
	}
	return f
}

// see takes the column's field of a row.
func (l *learner) see(rows *csvRows) (err error) {
	v := encoder.Value{Text: rows.field(l.at)}
	if l.masked {
		if weight, err := rows.targetWeight(l.at, l.mask); weight == 0 {
			return err
		}
	} else if rows.missing(l.at, v.Text) {
		return l.opts.checkMissing(rows, l.name, v.Text)
	}
	if l.kind == colNumber {
		v.Number, err = rows.parse(l.at, v.Text)
	} else {
		err = rows.checkText(l.name, v.Text)
	}
	if l.values++; err != nil || l.Add(v) == nil {
		return err
	}
	switch {
	case l.kind == colText:
		return rows.src.badLine(rows.line, "column %q has more than %d different tokens; set tokens: char", l.name, encoder.MaxDistinctTokens)
	case l.kind == colID:
		return rows.src.badLine(rows.line, "column %q has more than %d ids; set columns.%s: ignore", l.name, mostIDs, l.name)
	case l.opts.isTarget(l.name):
		return rows.src.badLine(rows.line, "target %q has more than %d classes; is it a number?", l.name, mostClasses)
	}
	return rows.src.badLine(rows.line, "column %q has more than %d categories; set columns.%s: ignore (or id)", l.name, mostCategories, l.name)
}

// conclude turns what was learned into the manifest's fit.
func (o *CSV) conclude(rows *csvRows, learners []*learner, m *shard.Manifest) error {
	if rows.number < 0 {
		return rows.src.bad("has a header but no records")
	}
	names := o.targetNames()
	targets := make([]shard.Column, len(names))
	for _, l := range learners {
		if l.values == 0 && l.masked {
			return rows.src.bad("target %q is missing or masked in every training row; fill it in, or remove its output", l.name)
		} else if l.values == 0 {
			return rows.src.bad("column %q has no values in the training set; set columns.%s: ignore", l.name, l.name)
		}
		c := shard.Column{Name: l.name, Type: l.kind}
		if l.Fit(&c, &m.Fit); l.kind == colNumber {
			c.Decimal, c.Unit = rows.columns[l.at].Decimal(), rows.columns[l.at].Unit
		}
		m.Fit.Padded = m.Fit.Padded || l.kind == colText && len(o.Inputs) == 0
		if l.name == o.Weight && c.High <= 0 {
			return rows.src.bad("weight %q is positive in no record; correct it, or leave out weight", l.name)
		}
		i := slices.Index(names, l.name)
		if i >= 0 {
			targets[i] = c
			targets[i].Fill = nil // an imputed value is not a truth
		}
		if (i < 0 || o.echo) && l.name != o.Weight {
			m.Fit.Columns = append(m.Fit.Columns, c)
		}
	}
	if err := o.orderClasses(targets); err != nil {
		return err
	}
	if len(m.Fit.Columns) == 0 {
		return rows.src.bad("has no column to learn from besides the target %q", o.Target)
	}
	if o.Decimal != "" {
		m.Fit.Separator = string(rows.in.Format().Separator)
	}
	o.setTargets(m, targets)
	return o.layOut(m)
}

// orderClasses makes Positive the second class of every target of two classes that has it.
func (o *CSV) orderClasses(targets []shard.Column) error {
	found := o.Positive == ""
	for i, t := range targets {
		if len(t.Categories) == 2 && slices.Contains(t.Categories, o.Positive) && o.Positive != "" {
			if found = true; t.Categories[0] == o.Positive {
				targets[i].Categories = []string{t.Categories[1], t.Categories[0]}
			}
		}
	}
	t := targets[slices.Index(o.targetNames(), o.classTarget())]
	switch {
	case found:
		return nil
	case t.Type == colNumber:
		return &Error{Path: "data.positive", Msg: fmt.Sprintf("names a class, but the target %q is a number; set columns.%[1]s: category", t.Name)}
	}
	return &Error{Path: "data.positive", Msg: fmt.Sprintf("%q is not one of two classes; the target %q has %s", o.Positive, t.Name, strings.Join(t.Categories, ", "))}
}

// setTargets describes the fitted target columns in m.
func (o *CSV) setTargets(m *shard.Manifest, columns []shard.Column) {
	describe := func(c shard.Column, name string) shard.Target {
		if c.Type == colCategory {
			return shard.Target{Name: name, Kind: shard.Class, Classes: len(c.Categories)}
		}
		return shard.Target{Name: name, Kind: shard.Value}
	}
	switch m.Fit.Target = columns; {
	case len(o.Outputs) > 0:
		m.Input.Targets = nil
		for _, c := range columns {
			m.Input.Targets = append(m.Input.Targets, describe(c, c.Name))
		}
	case len(columns) > 1: // one scale, so that distances between vectors have the units of the data
		scale := 0.0
		for _, c := range columns {
			if c.Low != c.High {
				scale = max(scale, c.Scale)
			}
		}
		for i := range columns {
			columns[i].Scale = cmp.Or(scale, 1)
		}
		m.Input.Target = shard.Target{Kind: shard.Value, Shape: []int{len(columns)}}
	default:
		if m.Input.Target = describe(columns[0], ""); columns[0].Type == colCategory {
			m.Fit.Target, m.Fit.Classes = nil, columns[0].Categories
		}
	}
}

// maskField returns the field of a row that masks a target, or -1.
func (o *CSV) maskField(rows *csvRows, target string) int {
	if mask := o.output(target).Mask; mask != "" {
		return slices.Index(rows.names, mask)
	}
	return -1
}

// targetWeight returns the weight of a named target in the row: 0 if it is missing, else the value
// of its mask, which is field mask or -1.
func (r *csvRows) targetWeight(target, mask int) (float64, error) {
	switch {
	case r.missing(target, r.field(target)):
		return 0, nil
	case mask < 0:
		return 1, nil
	}
	field := r.field(mask)
	v, err := r.parse(mask, field)
	if err != nil || v < 0 {
		return 0, r.src.badLine(r.line, "mask %q is %q; expected 0, 1 or another weight that is not negative", r.names[mask], clip(field))
	}
	return v, nil
}
