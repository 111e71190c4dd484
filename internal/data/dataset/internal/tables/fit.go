package tables

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/parallel"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// These constants limit the number of distinct values in a category input, a class target and an id column. A column
// with more values is unlikely to be categorical, and every value has to be stored in the manifest.
const (
	maxCategories = 10_000
	maxClasses    = 1 << 16
	maxIDs        = 200_000
)

func (o *CSV) fit(ctx context.Context, e *core.Env, from core.Split, m *shard.Manifest) (*core.Table, error) {
	if len(o.Prompts) > 0 && len(o.Tokenizers) == 0 {
		return nil, &core.Error{Path: "data.prompts", Msg: "prompts only apply to text columns that a pretrained model reads, but this job has none; remove data.prompts"}
	}
	o = WithDefaults(o)
	s, err := csvSource{o, e, from}.assign(ctx)
	if err != nil {
		return nil, err
	}
	// The first version of the splitting algorithm holds out each row independently at random. Only that version needs
	// a Stratifier, which adjusts the probability of being held out for each class.
	var draws *partition.Stratifier
	if s.Holdout == nil && (s.Part.Fraction > 0 || s.Part.Validation.Fraction > 0) && ColumnType(o, ClassTarget(o)) == core.ColCategory && !o.isSeries && s.Part.Group == "" {
		draws = &partition.Stratifier{Part: s.Part, Stratify: s.Part.Stratify}
	}
	err = s.learn(ctx, m, draws)
	if draws == nil || err != nil {
		return nil, err
	}
	// If the Stratifier has adjusted the probability of any class, different rows end up in the training set. In that
	// case, fit again on the new training rows.
	s.Part.Thresholds, s.Part.Validation.Thresholds = draws.Thresholds()
	if len(s.Part.Thresholds)+len(s.Part.Validation.Thresholds) == 0 {
		return nil, nil
	}
	*m = shard.Manifest{Version: m.Version, Format: m.Format, Split: m.Split, Fit: shard.Fit{Tokenizers: m.Fit.Tokenizers},
		Borders: s.Part.Thresholds, HeldBorders: s.Part.Validation.Thresholds}
	return nil, s.learn(ctx, m, nil)
}

// learn reads a split, fits an encoder to each column, and stores the result in the manifest m. If it is given a
// Stratifier, it also adds every record to that, including held-out records.
func (s csvSource) learn(ctx context.Context, m *shard.Manifest, draws *partition.Stratifier) error {
	o := s.opts
	rows, err := s.namedRows(ctx, "fitting")
	if err != nil {
		return err
	}
	defer rows.Close()
	learners := newLearners(o, rows)
	// Class targets also learn from held-out rows, because a class may occur in only one fold, group or period.
	var classes []*learner
	if s.Holdout != nil {
		classes = slices.DeleteFunc(slices.Clone(learners), func(l *learner) bool { return !IsTarget(o, l.name) || l.kind != core.ColCategory })
	}
	// Record missing values in held-out rows too. A column that never had a missing value becomes a required key in
	// prediction requests, and that should not depend on the random split.
	recordsGaps := o.rules().RecordsGaps()
	rows.IncludeHeldOut = draws != nil || len(classes) > 0 || recordsGaps
	required := slices.DeleteFunc(slices.Clone(learners), func(l *learner) bool { return !o.skipsRow(l.name) })
	batch := int64(parallel.BatchRows(len(learners)))
	finish := func() {}
	for kept := int64(0); ; {
		err := rows.Next()
		if err == io.EOF {
			if s.Seen != nil {
				core.NotesOf(s.Seen).Expected = kept
			}
			finish()
			return concludeFit(o, rows, learners, m)
		}
		if err != nil {
			return err
		}
		if slices.ContainsFunc(required, func(l *learner) bool { return isMissing(rows, l.at, l.kind) }) {
			continue
		}
		if draws != nil {
			draws.Add(rows.Number, rows.Class())
		}
		if recordsGaps {
			seeGaps(learners, rows)
		}
		seeing := learners
		if !rows.Kept {
			seeing = classes
		} else {
			kept++
			if kept%batch == 0 {
				finish()
				finish = fitPending(learners)
			}
		}
		for _, l := range seeing {
			// If a field is invalid, try to report the problems of all columns at once. Keep the original error for a
			// time series, or for a row that may not be a record at all.
			if err := l.see(rows); err != nil && !o.isSeries && rows.NoRecord() == "" {
				return s.diagnose(ctx, err)
			} else if err != nil {
				return err
			}
		}
	}
}

// concludeFit finishes fitting after the last row. It validates the fitted columns, and stores them in m together with
// the layout of the inputs and targets.
func concludeFit(o *CSV, rows *tablefile.Rows, learners []*learner, m *shard.Manifest) error {
	if rows.Number < 0 {
		return rows.Source.Errorf("the table has a header but no records")
	}
	names := TargetNames(o)
	targets := make([]shard.Column, len(names))
	columns, errs := fitColumns(learners, rows, &m.Fit)
	for at, l := range learners {
		c := columns[at]
		if errs[at] != nil {
			return errs[at]
		}
		m.Fit.Padded = m.Fit.Padded || l.kind == core.ColText && len(o.Inputs) == 0
		if l.name == o.Weight && c.High <= 0 {
			return rows.Source.Errorf("the weight column %q has no positive value; correct it, or remove data.weight", l.name)
		}
		i := slices.Index(names, l.name)
		if i >= 0 {
			targets[i] = c
			targets[i].Fill = nil // Never impute a target, because an imputed value is not ground truth.
		}
		if (i < 0 || o.isSeries) && l.name != o.Weight {
			m.Fit.Columns = append(m.Fit.Columns, c)
		}
	}
	for _, c := range m.Fit.Columns {
		if c.Token {
			m.Fit.Vocabulary = append(m.Fit.Vocabulary, encoder.TokenNames(c)...)
		}
	}
	if err := orderClasses(o, targets); err != nil {
		return err
	}
	if len(m.Fit.Columns) == 0 {
		return rows.Source.Errorf("the table has no column to learn from besides the target %q", o.Target)
	}
	if o.Decimal != "" {
		m.Fit.Separator = string(rows.Reader.Format().Separator)
	}
	setTargets(o, m, targets)
	return LayOut(o, m)
}

// orderClasses reorders the classes of each binary target so that o.Positive is the second class. It returns an error
// if o.Positive is set but is not a class of any binary target.
func orderClasses(o *CSV, targets []shard.Column) error {
	found := o.Positive == ""
	for i, t := range targets {
		if t.Type == core.ColCategory && len(t.Categories) == 2 && slices.Contains(t.Categories, o.Positive) && o.Positive != "" {
			found = true
			if t.Categories[0] == o.Positive {
				targets[i].Categories = []string{t.Categories[1], t.Categories[0]}
			}
		}
	}
	if found || len(targets) == 0 {
		return nil
	}
	t := targets[slices.Index(TargetNames(o), ClassTarget(o))]
	if t.Type == core.ColNumber {
		return &core.Error{Path: "data.positive", Msg: fmt.Sprintf("a positive class is set, but the target %q is a number; to classify, use %s",
			t.Name, remedy.Column(t.Name, "category"))}
	}
	return &core.Error{Path: "data.positive", Msg: fmt.Sprintf("cannot use %q as the positive class: the target must have exactly two "+
		"classes, and this must be one of them. The target %q has the classes %s", o.Positive, t.Name, strings.Join(t.Categories, ", "))}
}

// setTargets stores the fitted target columns in m, along with their kinds and shapes.
func setTargets(o *CSV, m *shard.Manifest, columns []shard.Column) {
	describe := func(c shard.Column, name string) shard.Target {
		if c.Type == core.ColCategory {
			return shard.Target{Name: name, Kind: shard.Class, Classes: len(c.Categories)}
		}
		if c.Type == core.ColList {
			return shard.Target{Name: name, Kind: shard.Value, Shape: []int{len(c.Categories)}}
		}
		return shard.Target{Name: name, Kind: shard.Value}
	}
	m.Fit.Target = columns
	switch {
	case len(columns) == 0:
		m.Fit.Target = nil
	case len(o.Outputs) > 0:
		m.Input.Targets = nil
		for _, c := range columns {
			m.Input.Targets = append(m.Input.Targets, describe(c, c.Name))
		}
	// Give all components of a vector target the same scale, so that distances between vectors keep the units of the
	// data.
	case len(columns) > 1:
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
		m.Input.Target = describe(columns[0], "")
		if columns[0].Type == core.ColCategory {
			m.Fit.Target, m.Fit.Classes = nil, columns[0].Categories
		}
	}
}

// maskField returns the index of the field that holds the loss mask of a target, or -1 if the target has no mask.
func maskField(o *CSV, rows *tablefile.Rows, target string) int {
	if mask := o.output(target).Mask; mask != "" {
		return slices.Index(rows.Names, mask)
	}
	return -1
}
