package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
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
	if (s.part.fraction > 0 || s.part.held.fraction > 0) && o.kind(o.Target) == colCategory && !o.echo && s.part.group == "" {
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
	var learners []*learner
	for at, name := range rows.names {
		if kind := o.kind(name); kind != colIgnore && name != "" {
			learners = append(learners, &learner{opts: o, at: at, name: name, kind: kind, text: counter{tokens: o.Text}})
		}
	}
	for {
		err := rows.next()
		if err == io.EOF {
			return o.conclude(rows, learners, m)
		}
		if err != nil {
			return err
		}
		missing := func(l *learner) bool { return rows.missing(l.at, rows.field(l.at)) }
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
	names := append(sortedKeys(o.Columns), o.Target)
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
	unknown("data.target", o.Target)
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

// learner collects what a column's fit needs.
type learner struct {
	opts      *CSV
	at        int
	name      string
	kind      string
	n         int64
	mean, m2  float64 // Welford: m2 is the sum of squared differences from the mean
	low, high float64
	words     map[string]bool
	text      counter
}

// see takes the column's field of a row.
func (l *learner) see(rows *csvRows) error {
	field := rows.field(l.at)
	if rows.missing(l.at, field) {
		return l.opts.checkMissing(rows, l.name, field)
	}
	switch l.kind {
	case colCategory, colID:
		return l.seeWord(rows, field)
	case colText:
		l.n++
		if err := rows.checkText(l.name, field); err != nil {
			return err
		}
		if err := l.text.add(field); err != nil {
			return rows.src.badLine(rows.line, "column %q %v", l.name, err)
		}
		return nil
	}
	v, err := rows.parse(l.at, field)
	if err != nil {
		return err
	}
	l.seeNumber(v)
	return nil
}

func (l *learner) seeNumber(v float64) {
	if l.n == 0 {
		l.low, l.high = v, v
	}
	l.n++
	l.low, l.high = min(l.low, v), max(l.high, v)
	// float64() keeps the compiler from fusing: the fit is the same on every CPU.
	d := v - l.mean
	l.mean += d / float64(l.n)
	l.m2 += float64(d * (v - l.mean))
}

func (l *learner) seeWord(rows *csvRows, field string) error {
	if l.words == nil {
		l.words = map[string]bool{}
	}
	if l.words[field] {
		return nil
	}
	if err := rows.checkText(l.name, field); err != nil {
		return err
	}
	l.words[strings.Clone(field)] = true
	switch n := len(l.words); {
	case l.name == l.opts.Target && n > mostClasses:
		return rows.src.badLine(rows.line, "target %q has more than %d classes; is it a number?", l.name, mostClasses)
	case l.name != l.opts.Target && l.kind == colCategory && n > mostCategories:
		return rows.src.badLine(rows.line, "column %q has more than %d categories; set columns.%s: ignore (or id)", l.name, mostCategories, l.name)
	case l.kind == colID && n > mostIDs:
		return rows.src.badLine(rows.line, "column %q has more than %d ids; set columns.%s: ignore", l.name, mostIDs, l.name)
	}
	return nil
}

// conclude turns what was learned into the manifest's fit.
func (o *CSV) conclude(rows *csvRows, learners []*learner, m *shard.Manifest) error {
	if rows.number < 0 {
		return rows.src.bad("has a header but no records")
	}
	for _, l := range learners {
		if l.n == 0 && len(l.words) == 0 {
			return rows.src.bad("column %q has no values in the training set; set columns.%s: ignore", l.name, l.name)
		}
		if l.name == o.Weight && l.high <= 0 {
			return rows.src.bad("weight %q is positive in no record; correct it, or leave out weight", l.name)
		}
		if l.name == o.Target {
			if err := o.concludeTarget(rows, l, m); err != nil {
				return err
			}
		}
		if l.name == o.Target && !o.echo || l.name == o.Weight {
			continue
		}
		m.Fit.Columns = append(m.Fit.Columns, l.column(rows))
		if l.kind == colText {
			m.Fit.Vocabulary, m.Fit.Tokenizer = l.text.vocabulary(), l.text.tokens.Version
			m.Fit.Padded = true
		}
	}
	if len(m.Fit.Columns) == 0 {
		return rows.src.bad("has no column to learn from besides the target %q", o.Target)
	}
	if o.Decimal != "" {
		m.Fit.Separator = string(rows.in.Format().Separator)
	}
	x, in, err := o.inputOf(m.Fit)
	if err != nil {
		return err
	}
	m.Input.Shape, m.Input.Tokens = in.Shape, in.Tokens
	m.Planes = append([]shard.Plane{x}, m.Planes...)
	if o.Weight != "" {
		m.Planes = append(m.Planes, shard.Plane{Role: shard.RoleWeight, Type: shard.F32, Count: 1})
	}
	return nil
}

func (o *CSV) concludeTarget(rows *csvRows, l *learner, m *shard.Manifest) error {
	if l.kind == colNumber {
		c := l.column(rows)
		c.Fill = nil // what is filled in is no truth
		m.Fit.Target = []shard.Column{c}
		m.Input.Target = shard.Target{Kind: shard.Value}
		m.Planes = []shard.Plane{{Role: shard.RoleY, Type: shard.F32, Count: 1}}
		if o.Positive != "" {
			return &Error{Path: "data.positive", Msg: fmt.Sprintf("names a class, but the target %q is a number; set columns.%[1]s: category", o.Target)}
		}
		return nil
	}
	m.Fit.Classes = sortedWords(l.words)
	if o.Positive != "" {
		if len(m.Fit.Classes) != 2 || !slices.Contains(m.Fit.Classes, o.Positive) {
			return &Error{Path: "data.positive", Msg: fmt.Sprintf("%q is not one of two classes; the target %q has %s", o.Positive, o.Target, strings.Join(m.Fit.Classes, ", "))}
		}
		if m.Fit.Classes[0] == o.Positive {
			slices.Reverse(m.Fit.Classes)
		}
	}
	m.Input.Target = shard.Target{Kind: shard.Class, Classes: len(m.Fit.Classes)}
	m.Planes = []shard.Plane{{Role: shard.RoleClass, Type: shard.I32, Count: 1}}
	return nil
}

// inputOf returns what columns that were so fitted make of a row.
func (o *CSV) inputOf(fit shard.Fit) (x shard.Plane, in shard.Input, err error) {
	kinds := map[string]int{}
	for _, c := range fit.Columns {
		kinds[c.Type]++
	}
	numbers := kinds[colNumber] + kinds[colCategory]
	switch {
	case numbers == len(fit.Columns):
		in.Shape = []int{rowWidth(fit.Columns, 0)}
		return shard.Plane{Role: shard.RoleX, Type: shard.F32, Count: in.Shape[0]}, in, nil
	case kinds[colID] == len(fit.Columns):
		in.Tokens = 1 // 0 is unknown
		for _, c := range fit.Columns {
			in.Tokens += len(c.Categories)
		}
	case kinds[colText] == 1 && len(fit.Columns) == 1:
		in.Tokens = len(fit.Vocabulary)
	default:
		return x, in, &Error{Path: "data.columns", Msg: fmt.Sprintf(
			"inputs are %d numbers or categories, %d ids and %d texts; expected only numbers and categories, only ids, or one text: set the others to ignore",
			numbers, kinds[colID], kinds[colText])}
	}
	in.Shape = []int{rowWidth(fit.Columns, o.Text.Length)}
	return shard.Plane{Role: shard.RoleTokens, Type: shard.I32, Count: in.Shape[0]}, in, nil
}

func (o *CSV) planes(m *shard.Manifest, labelled bool) ([]shard.Plane, error) {
	x, in, err := o.withDefaults().inputOf(m.Fit)
	planes := []shard.Plane{x}
	if labelled {
		planes = append(planes, o.targets(m)...)
	}
	return planes, errors.Join(err, sameInput(m, in.Shape, in.Tokens))
}

// targets returns the planes of the target and the weight.
func (o *CSV) targets(m *shard.Manifest) []shard.Plane {
	planes := []shard.Plane{{Role: shard.RoleClass, Type: shard.I32, Count: 1}}
	if m.Input.Target.Kind == shard.Value {
		planes[0] = shard.Plane{Role: shard.RoleY, Type: shard.F32, Count: 1}
	}
	if o.Weight != "" {
		planes = append(planes, shard.Plane{Role: shard.RoleWeight, Type: shard.F32, Count: 1})
	}
	return planes
}

// column returns the fit of a column.
func (l *learner) column(rows *csvRows) shard.Column {
	c := shard.Column{Name: l.name, Type: l.kind}
	normalise := l.opts.Normalise
	switch {
	case l.kind == colCategory || l.kind == colID:
		c.Categories = sortedWords(l.words)
		return c
	case l.kind == colText:
		return c
	case l.name == l.opts.Target:
		normalise = l.opts.NormaliseTarget
	}
	if l.name != l.opts.Target || l.opts.echo {
		c.Fill = l.fill()
	}
	written := &rows.columns[l.at]
	c.Decimal, c.Unit = written.Decimal(), written.Unit
	c.Low, c.High, c.Scale = l.low, l.high, 1
	switch normalise {
	case "standard":
		c.Shift, c.Scale = l.mean, math.Sqrt(l.m2/float64(max(l.n, 1)))
	case "minmax":
		c.Shift, c.Scale = l.low, l.high-l.low
	}
	if c.Scale <= 1e-12*math.Abs(c.Shift) || c.Scale == 0 { // constant
		c.Scale = 1
	}
	return c
}

// fill returns what a missing number becomes, nil if it must not be missing.
func (l *learner) fill() *float64 {
	var v float64
	switch l.opts.Missing {
	case "mean", "last": // the first row of a series has none before it
		v = l.mean
	case "zero":
	default:
		return nil
	}
	return &v
}

// colWidth returns how many inputs a column makes; text makes length.
func colWidth(c shard.Column, length int) int {
	switch c.Type {
	case colCategory:
		return len(c.Categories)
	case colText:
		return length
	}
	return 1
}

// rowWidth returns how many inputs columns make.
func rowWidth(columns []shard.Column, length int) int {
	n := 0
	for _, c := range columns {
		n += colWidth(c, length)
	}
	return n
}
