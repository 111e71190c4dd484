package dataset

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Continue adapts m, the manifest of a training split, to the preprocessing of an earlier model, so that the model's
// weights keep their meaning. old is that model's manifest. New words and classes are numbered after the old ones.
//
// The flags inputs and targets select what is adapted. If a flag is false, that side keeps the encoding that was fitted
// on the new data. Continue returns an error that explains the mismatch if the old encoding cannot be applied to the
// new data.
func (s Spec) Continue(m, old *shard.Manifest, inputs, targets bool) error {
	if m.Fit.Interactions != nil {
		return continueInteractions(m, old, inputs || targets)
	}
	hooks := s.hooks()
	m.Fit.Target, m.Planes = slices.Clone(m.Fit.Target), slices.Clone(m.Planes)
	// In next-token prediction the targets are tokens too, so they depend on the vocabulary.
	running := m.Input.Target.Kind == shard.Class && len(m.Input.Target.Shape) > 0 && m.Fit.Forecast == nil
	if len(old.Fit.Vocabulary) > 0 && len(m.Fit.Vocabulary) > 0 && (inputs || running && targets) {
		if before, now := max(old.Fit.Tokenizer, encoder.FirstSplitter), max(m.Fit.Tokenizer, encoder.FirstSplitter); before != now {
			return &Error{Path: "data.tokenizer", Msg: fmt.Sprintf("the job uses tokenizer version %d, but the start weights were trained with version %d; use %s",
				now, before, remedy.Set("data.tokenizer", before))}
		}
		maxSize := 0
		if hooks.MaxVocabulary != nil {
			maxSize = hooks.MaxVocabulary()
		}
		m.Fit.Vocabulary = joinVocabulary(old.Fit.Vocabulary, m.Fit.Vocabulary, maxSize)
	}
	if inputs && len(old.Fit.Columns) > 0 {
		// The network may skip padding tokens only if the earlier model did too, because its weights depend on that.
		m.Fit.Padded = m.Fit.Padded && old.Fit.Padded
		if err := s.continueColumns(&m.Fit, old.Fit.Columns); err != nil {
			return err
		}
	}
	if hooks.Continue != nil && (inputs || targets) {
		if err := hooks.Continue(m, old); err != nil {
			return err
		}
	}
	if targets && !running {
		if err := s.continueTarget(m, old); err != nil {
			return err
		}
	}
	if hooks.LayOut == nil {
		return nil
	}
	return hooks.LayOut(m)
}

// joinVocabulary returns the old vocabulary followed by the tokens that are new, most frequent first. It stops adding
// tokens when the vocabulary reaches maxSize, and never removes an old token.
func joinVocabulary(old, now []string, maxSize int) []string {
	known := make(map[string]bool, len(old))
	for _, token := range old {
		known[token] = true
	}
	all := slices.Concat(old, slices.DeleteFunc(slices.Clone(now), func(token string) bool { return known[token] }))
	return all[:min(len(all), max(len(old), maxSize))]
}

// joinCategories returns the old categories followed by the new ones. A different spelling of an old category, such as
// True for true, does not count as new, because prediction maps it to the old category too.
func joinCategories(old, now []string) []string {
	before, written := encoder.NewCategories(old), make(map[string]bool, len(now))
	for _, w := range now {
		written[cell.Key(w)] = true
	}
	return slices.Concat(old, slices.DeleteFunc(slices.Clone(now), func(w string) bool {
		i, known := before.Find(w)
		if !known {
			return false
		}
		match := cell.Key(old[i])
		// Drop a category that the old model already has. But if the new data contains both the old spelling and this
		// one, keep it as a separate category.
		return match == cell.Key(w) || !written[match]
	}))
}

// continueColumns gives the newly fitted input columns the order, the scaling and the categories that they had in the
// earlier model, whose weights the job starts from.
func (s Spec) continueColumns(fit *shard.Fit, old []shard.Column) error {
	if s.hooks().FixedScales {
		return nil
	}
	names := func(columns []shard.Column) (names []string) {
		for _, c := range columns {
			names = append(names, c.Name+" ("+c.Type+")")
		}
		return names
	}
	before, now := names(old), names(fit.Columns)
	if !slices.Equal(slices.Sorted(slices.Values(before)), slices.Sorted(slices.Values(now))) {
		return &Error{Path: "data.columns", Msg: fmt.Sprintf("the start weights were trained on the input columns %s, but the data has %s; correct data.columns, or add the first layer to start.skip",
			wording.ClipList(before), wording.ClipList(now))}
	}
	// Start from the newly fitted columns, and restore everything that the weights depend on. The recorded range of
	// values grows to cover both the old and the new data.
	columns, fresh := make([]shard.Column, len(old)), columnsByName(fit.Columns)
	for i, c := range old {
		columns[i] = *fresh[c.Name]
		columns[i].Extensions = c.Extensions
		columns[i].Shift, columns[i].Scale, columns[i].Tails = c.Shift, c.Scale, c.Tails
		continueUnit(&columns[i], c)
		if c.Low != 0 || c.High != 0 {
			columns[i].Low, columns[i].High = min(columns[i].Low, c.Low), max(columns[i].High, c.High)
		}
		if columns[i].Fill != nil && c.Fill != nil {
			columns[i].Fill = c.Fill
		}
		columns[i].Clip, columns[i].Quantiles, columns[i].Calendar, columns[i].Channels = c.Clip, c.Quantiles, c.Calendar, c.Channels
		columns[i].Optional = columns[i].Optional || c.Optional
		columns[i].Indicator, columns[i].Other = c.Indicator, c.Other || columns[i].Other
		columns[i].Categories = joinCategories(c.Categories, columns[i].Categories)
		if c.Other {
			// In the earlier model, rare categories share one "other" feature. New categories use that feature too, so
			// the list does not grow.
			columns[i].Categories = c.Categories
		}
	}
	fit.Columns = columns
	return nil
}

// continueUnit makes a column of numbers with a unit, such as durations, keep the unit that it had in the earlier
// model. Durations in the new data are then converted to that unit, and other units are rejected.
func continueUnit(c *shard.Column, old shard.Column) {
	if cell.IsMeasure(c.Unit) && cell.IsMeasure(old.Unit) {
		c.Unit = old.Unit
	}
}

// continueTarget gives the targets of m the encoding that they had in the earlier model: the order of the classes, or
// the scaling of numbers.
func (s Spec) continueTarget(m, old *shard.Manifest) error {
	m.Input.Targets = slices.Clone(m.Input.Targets)
	single := len(m.Fit.Target) == 1 && len(old.Fit.Target) == 1
	for i := range m.Fit.Target {
		for _, then := range old.Fit.Target {
			if c := &m.Fit.Target[i]; c.Type == then.Type && (single || c.Name == then.Name) {
				c.Shift, c.Scale, c.Categories = then.Shift, then.Scale, joinCategories(then.Categories, c.Categories)
				continueUnit(c, then)
			}
		}
		target, n := &m.Input.Target, len(m.Fit.Target[i].Categories)
		if i < len(m.Input.Targets) {
			target = &m.Input.Targets[i]
		}
		if m.Fit.Target[i].Type == core.ColList {
			target.Shape = []int{n}
		} else if target.Name != "" {
			target.Classes = n
		}
	}
	if len(m.Fit.Classes) == 0 || len(old.Fit.Classes) == 0 {
		return nil
	}
	m.Fit.Classes = joinCategories(old.Fit.Classes, m.Fit.Classes)
	m.Input.Target.Classes = len(m.Fit.Classes)
	if positive := s.hooks().Positive; positive != "" && m.Fit.Classes[len(m.Fit.Classes)-1] != positive {
		return &Error{Path: "data.positive", Msg: fmt.Sprintf("the positive class is %q, but the start weights were trained with %q as the positive class; remove data.positive, or add the last layer to start.skip",
			positive, old.Fit.Classes[len(old.Fit.Classes)-1])}
	}
	return nil
}

// Given returns the record encoding that follows from the spec alone, without any training data. It is meant for a
// network that another program has trained. Only Input and Fit are set in the returned manifest, and they describe only
// the inputs.
//
// Format images is supported, and so is format csv. The inputs of a table are the given numeric columns, or texts that
// pretrained tokenizers encode.
func (s Spec) Given(columns []string) (m *shard.Manifest, err error) {
	given := s.hooks().Given
	if given == nil {
		return nil, &Error{Path: "data.format", Msg: fmt.Sprintf("data of format %s needs statistics from the training data for preprocessing, "+
			"and this model does not include them", s.Format)}
	}
	m = &shard.Manifest{}
	if m.Fit.Tokenizers, err = s.LoadTokenizers("", nil); err != nil {
		return nil, err
	}
	return m, given(m, columns)
}

// As returns a copy of s that reads data in the same way as the release that produced fit. Options that were added
// after that release get the values that reproduce its behavior.
func (s Spec) As(fit shard.Fit) Spec {
	s.Splitter = max(fit.Splitter, core.FirstSplitter)
	if as := s.hooks().As; as != nil {
		s.Options = as(fit)
	}
	return s
}
