package tables

import (
	"cmp"
	"context"
	"io"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// This file tests whether columns that look like identifiers actually help to predict a target.

// The identifier test samples about reviewRows rows, or about reviewCells fields if the table is wide. Because sampling
// takes extra passes over the file, the first previewRows rows are checked first to see whether any column is worth
// testing.
const (
	reviewRows      = 5000
	reviewCells     = 1 << 19
	previewRows     = 1000
	reviewResponses = 64 // limit on the 0/1 indicators and rank vectors that represent all targets together
)

// Typed returns a copy of o with the column types and parsing settings that were inferred in the profile t. An
// automatically configured job reads the table with these options.
func Typed(o CSV, t *profile.Table) *CSV {
	o.Columns, o.Coerce = map[string]string{}, slices.Clone(o.Coerce)
	for _, c := range t.Columns {
		if c.Name != "" {
			o.Columns[c.Name] = c.Type
		}
		if c.Invalid > 0 {
			o.Coerce = append(o.Coerce, c.Name)
		}
	}
	if o.Missing != "drop" {
		o.Missing = "median"
	}
	if t.Separator != "" {
		o.Separator = []rune(t.Separator)[0]
	}
	o.Header, o.Decimal, o.Dates = t.Header, cmp.Or(o.Decimal, t.Decimal), cmp.Or(o.Dates, t.Dates)
	return &o
}

// Review tests the columns whose values rarely repeat, and which therefore look like identifiers. If such a column
// predicts a target, Review changes its type to text in the table's profile t, or adds a warning there. Call
// WarnOfImageIDs first.
func Review(ctx context.Context, given CSV, e *core.Env, train core.Split, t *profile.Table) error {
	s := csvSource{WithDefaults(Typed(given, t)), e, train}
	candidates, err := s.preview(ctx, t, candidatesOf(&given, t))
	if err != nil || len(candidates) == 0 {
		return err
	}

	test := newIdentifierTest(s.opts, t, candidates)
	if err := s.scanTraining(ctx, t, test.add); err != nil {
		return err
	}
	return test.report(ctx, given, s, t)
}

// identifierTest tests whether identifier-like columns predict a target better than the other inputs alone. It holds
// those columns, the inputs and the targets for a sample of the training rows.
type identifierTest struct {
	candidates []*candidate
	inputs     []*heldColumn
	targets    []*sampledTarget
	dates      string
	// wanted is the desired sample size. The field labeled is the number of labeled rows that the sample is drawn from.
	wanted, labeled uint64
	keepsPhrases    bool
}

func newIdentifierTest(o *CSV, t *profile.Table, candidates []*candidate) *identifierTest {
	test := &identifierTest{candidates: candidates, dates: o.Dates, labeled: uint64(labeledRows(t))}
	test.inputs, test.targets = sampledColumns(t, o.Weight)
	test.wanted = uint64(min(reviewRows, max(reviewCells/len(t.Columns), 200)))
	return test
}

func (test *identifierTest) add(rows *tablefile.Rows) {
	if len(test.candidates) == 0 || stats.FingerprintWord(uint64(rows.Number))%test.labeled >= test.wanted ||
		!slices.ContainsFunc(test.targets, func(y *sampledTarget) bool { return !isMissing(rows, y.at, y.kind) }) {
		return
	}
	for _, c := range test.inputs {
		c.add(rows, test.dates)
	}
	for _, y := range test.targets {
		y.add(rows)
	}
	for _, c := range test.candidates {
		c.add(rows)
	}
}

// report runs the test on the sampled rows and updates the table's profile t. An identifier-like column that predicts a
// target either becomes a text input or gets a warning.
func (test *identifierTest) report(ctx context.Context, given CSV, s csvSource, t *profile.Table) error {
	targets := residualsOf(test.targets, test.inputs)
	texts := map[string]string{}
	var warnings []profile.Warning
	for _, c := range test.candidates {
		// Do not make the column an input if its missing values would drop rows, because that would change the split.
		usable := s.opts.rules().ReviewsColumns() && (given.Missing != "drop" || c.Missing == 0)
		used, message := c.judge(targets, usable)
		if !used && usable && test.keepsPhrases && c.isPhrases(targets) {
			used, message = true, ""
		}
		var kind finding.Kind
		if used {
			texts[c.Name], kind = core.ColText, finding.Suspect
		}
		if message != "" {
			warnings = append(warnings, profile.Warning{Column: c.Name, Message: message, Kind: kind})
		}
	}

	reason := "words that predict the target"
	if test.keepsPhrases {
		reason = "short phrases"
	}
	err := csvSource{WithDefaults(new(Sniffing(given))), s.env, s.Split}.retype(ctx, t, texts, reason)
	t.Warnings = append(t.Warnings, warnings...)
	return err
}

// candidatesOf returns the inferred columns that look like identifiers: ignored columns that are not constant, and
// categories in which most values occur only once. It skips a column that already has a warning, because the user will
// hear about that column anyway.
func candidatesOf(given *CSV, t *profile.Table) (all []*candidate) {
	if len(given.Inputs) > 0 || !hasTarget(t) {
		return nil
	}
	for at, c := range t.Columns {
		rare := (c.Type == core.ColCategory || c.Type == core.ColID) && 2*c.Distinct > t.Rows-c.Missing
		switch {
		case c.Type != core.ColIgnore && !rare, c.Distinct < 2:
		case !isInferredInput(given, c.Name):
		case c.Name == "" || !isWarnedOf(t, c):
			all = append(all, &candidate{Column: c, at: at, rows: t.Rows})
		}
	}
	return all
}

// isWarnedOf reports whether t already has a warning about column c. Leak warnings do not count, because they are
// partly based on held-out rows.
func isWarnedOf(t *profile.Table, c profile.Column) bool {
	return slices.ContainsFunc(t.Warnings, func(w profile.Warning) bool { return w.Column == c.Name && w.Kind != finding.Leak })
}

// preview reads the first rows of the table, and returns only the candidates whose values share features that a model
// could learn from. It does not look at the targets.
func (s csvSource) preview(ctx context.Context, t *profile.Table, candidates []*candidate) ([]*candidate, error) {
	if len(candidates) == 0 {
		return nil, nil
	}
	left := min(previewRows, reviewCells/len(candidates))
	err := csvSource{s.opts, s.env, s.Whole()}.scan(ctx, t, func(rows *tablefile.Rows) bool {
		for _, c := range candidates {
			c.add(rows)
		}
		left--
		return left > 0
	})
	return slices.DeleteFunc(candidates, func(c *candidate) bool {
		defer func() { c.values = nil }()
		return !c.mayPredict()
	}), err
}

// scan calls f for each row of the split, and stops early if f returns false.
func (s csvSource) scan(ctx context.Context, t *profile.Table, f func(*tablefile.Rows) bool) error {
	rows, err := s.namedRows(ctx, "screening")
	if err != nil {
		return err
	}
	defer rows.Close()
	if len(rows.Names) != len(t.Columns) {
		return errChanged(t)
	}
	for err = rows.Next(); err == nil && f(rows); {
		err = rows.Next()
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// scanTraining decides which rows are held out, and then calls f for each training row.
func (s csvSource) scanTraining(ctx context.Context, t *profile.Table, f func(*tablefile.Rows)) error {
	s, err := s.assign(ctx)
	if err != nil {
		return err
	}
	return s.scan(ctx, t, func(rows *tablefile.Rows) bool {
		f(rows)
		return true
	})
}

// labeledRows returns an upper bound on the number of rows that have a target. The result is at least 1.
func labeledRows(t *profile.Table) (n int64) {
	for _, c := range t.Columns {
		if c.Task == profile.Multilabel { // In a multi-label target, even an empty list is a valid label set.
			return t.Rows
		} else if c.Task != "" {
			n += t.Rows - c.Missing
		}
	}
	return max(min(n, t.Rows), 1)
}

// sampledColumns returns empty containers for the sampled values of the targets, and of the inputs that a simple
// additive model can use: numbers, dates, and categories whose values repeat.
func sampledColumns(t *profile.Table, weight string) (inputs []*heldColumn, targets []*sampledTarget) {
	for at, c := range t.Columns {
		switch held := (heldColumn{at: at, name: c.Name, kind: c.Type}); {
		case c.Task != "":
			targets = append(targets, &sampledTarget{heldColumn: held, rowsOf: map[uint64][]int32{}})
		case c.Name == weight:
		case c.Type == core.ColNumber || c.Type == core.ColDate:
			inputs = append(inputs, &held)
		case (c.Type == core.ColCategory || c.Type == core.ColID) && 2*c.Distinct <= t.Rows-c.Missing:
			held.index = map[string]int32{}
			inputs = append(inputs, &held)
		}
	}
	return inputs, targets
}

// residualsOf fits an additive model of the inputs to each target, and returns the residuals with shape (target,
// response, row). A response is one of the numeric vectors that represent a target, such as the 0/1 indicator of one
// class. Targets that the inputs already predict almost perfectly are omitted.
func residualsOf(targets []*sampledTarget, inputs []*heldColumn) (all [][][]float64) {
	var factors []stats.Factor
	for _, c := range inputs {
		if c.index != nil {
			factors = append(factors, c.groups)
		} else if len(inputs) > 1 || !followsRows(c.numbers) {
			// The condition leaves out a sole input that looks like row numbers. Profiling kept that column only
			// because the table had no other input.
			factors = append(factors, stats.Bins(c.numbers))
		}
	}
	for _, target := range targets[:min(len(targets), reviewResponses)] {
		var residuals [][]float64
		var before, after float64
		for _, y := range target.responses(min(max(reviewResponses/len(targets), 1), screenedClasses)) {
			r := stats.Residuals(y, factors)
			for i := range y {
				before, after = before+float64(y[i]*y[i]), after+float64(r[i]*r[i])
			}
			residuals = append(residuals, r)
		}
		if after > minWarned*before {
			all = append(all, residuals)
		}
	}
	return all
}

// sampledTarget holds the values of one target column in the sampled rows.
type sampledTarget struct {
	heldColumn
	missing []bool
	rowsOf  map[uint64][]int32 // maps the fingerprint of a class or label to the rows that have it
}

func (t *sampledTarget) add(rows *tablefile.Rows) {
	row, labels := int32(len(t.missing)), []string{rows.Field(t.at)}
	t.missing = append(t.missing, isMissing(rows, t.at, t.kind))
	switch {
	case t.kind == core.ColNumber:
		t.heldColumn.add(rows, "")
		return
	case t.missing[row]:
		return
	case t.kind == core.ColList:
		labels = encoder.Tags(labels[0], "")
	}
	for _, label := range labels[:min(len(labels), reviewResponses)] {
		print := stats.Fingerprint(unicode15.ToLower(label))
		t.rowsOf[print] = append(t.rowsOf[print], row)
	}
}

// responses converts the target into numeric vectors for regression. A numeric target yields its ranks. A class or
// multi-label target yields a 0/1 indicator for each of its n most frequent labels. Each vector is centered, and is 0
// in the rows where the target is missing.
func (t *sampledTarget) responses(n int) (all [][]float64) {
	if t.kind == core.ColNumber {
		all = append(all, stats.Ranks(t.numbers))
	}
	labels := slices.SortedFunc(maps.Keys(t.rowsOf), func(a, b uint64) int { return cmp.Or(len(t.rowsOf[b])-len(t.rowsOf[a]), cmp.Compare(a, b)) })
	for _, label := range labels[:min(len(labels), n)] {
		y := make([]float64, len(t.missing))
		for _, row := range t.rowsOf[label] {
			y[row] = 1
		}
		all = append(all, y)
	}
	for _, y := range all {
		var sum, present float64
		for i, v := range y {
			if !t.missing[i] {
				sum, present = sum+v, present+1
			}
		}
		for i := range y {
			y[i] -= sum / present
			if t.missing[i] {
				y[i] = 0
			}
		}
	}
	return all
}

func errChanged(t *profile.Table) error {
	return &core.Error{Path: "data.train", File: t.File, Msg: "the file's columns changed while it was being read; try again once nothing writes to it"}
}

// retype changes the types of some columns in the profile t, and profiles the table again to update their statistics
// and warnings. A column of row numbers that was kept only because there was no other input then becomes ignored.
func (s csvSource) retype(ctx context.Context, t *profile.Table, types map[string]string, reason string) error {
	if len(types) == 0 {
		return nil
	}
	o := *s.opts
	o.Columns = maps.Clone(types)
	maps.Copy(o.Columns, s.opts.Columns)
	again, _, err := csvSource{&o, s.env, s.Split}.profile(ctx, false)
	if err != nil {
		return err
	}
	if len(again.Columns) != len(t.Columns) {
		return errChanged(t)
	}
	for at, c := range again.Columns {
		if types[c.Name] != "" {
			c.Reason = reason
		} else if c.Type != core.ColIgnore || t.Columns[at].Type != core.ColNumber || c.Name == o.Weight {
			continue
		}
		t.Columns[at] = c
		t.Warnings = slices.DeleteFunc(t.Warnings, func(w profile.Warning) bool { return w.Column == c.Name })
		t.Warnings = append(t.Warnings, slices.DeleteFunc(slices.Clone(again.Warnings), func(w profile.Warning) bool { return w.Column != c.Name })...)
	}
	return nil
}
