package shard

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// These keys in a model file's metadata record how the model's training data were encoded.
const (
	MetaInput = "lockstep.input" // the shape of records and targets, as JSON
	MetaFit   = "lockstep.fit"   // how raw values are converted to numbers, as JSON
)

// CodingOf reads from a model file's metadata how the model's training data were encoded. It returns a manifest in
// which only Input and Fit are set, or nil if the metadata lack either of them.
func CodingOf(metadata map[string]string) (*Manifest, error) {
	input, fit := metadata[MetaInput], metadata[MetaFit]
	if input == "" || fit == "" {
		return nil, nil
	}
	m := &Manifest{}
	if err := errors.Join(json.Unmarshal([]byte(input), &m.Input), json.Unmarshal([]byte(fit), &m.Fit)); err != nil {
		return nil, damagedModel("its metadata cannot be read: %w", err)
	}
	for _, c := range slices.Concat(m.Fit.Columns, m.Fit.Target) {
		if c.Type == "number" && c.Scale == 0 {
			return nil, damagedModel("its metadata give column %q the invalid scale 0", c.Name)
		}
		if slices.ContainsFunc(c.Extensions, func(quantiles []float64) bool { return len(quantiles) < 2 }) {
			return nil, damagedModel("its metadata lack the quantiles of column %q", c.Name)
		}
		if c.Type == "image" && (len(c.Shape) != 3 || c.Shape[0] != len(c.Channels) || c.Shape[0] > 3 || slices.Min(c.Shape) < 1) {
			return nil, damagedModel("its metadata give column %q the invalid image shape %v", c.Name, c.Shape)
		}
	}
	if err := m.Fit.restoreTokenizers(metadata); err != nil {
		return nil, damagedModel("%w", err)
	}
	return m, nil
}

// damagedModel returns the error for a model file whose metadata have the given fault.
func damagedModel(format string, args ...any) error {
	return fmt.Errorf("the model file is damaged: %w; restore it from a copy, or train the model again", fmt.Errorf(format, args...))
}

// InputNames returns a name for each possible input of the network. For text, the result is the vocabulary, indexed by
// token id. For the rows of a table, it has the name of each input feature. It is nil for other kinds of records.
func (m *Manifest) InputNames() []string {
	if len(m.Fit.Vocabulary) > 0 {
		return m.Fit.Vocabulary
	}
	var names []string
	if m.Input.Tokens > 0 {
		names = append(names, "") // Token 0 stands for ids that are not in the vocabulary, so it has no name.
	}
	for _, c := range m.Fit.Columns {
		names = append(names, c.featureNames()...)
	}
	return names
}

// ColumnsOf returns the table columns that make up the network input with the given name, in the order in which a
// record stores them. If the network has a single unnamed input, ColumnsOf returns all columns.
func (m *Manifest) ColumnsOf(input string) []Column {
	if len(m.Input.Features) == 0 {
		return m.Fit.Columns
	}

	has := map[string]bool{}
	for _, f := range m.Input.Features {
		for i := 0; f.Name == input && i < len(f.Columns); i++ {
			has[f.Columns[i]] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(m.Fit.Columns), func(c Column) bool { return !has[c.Name] })
}

// ClassNames returns the names of the classes that the network distinguishes, or nil if the classes have no names.
func (m *Manifest) ClassNames() []string {
	if len(m.Input.Target.Shape) > 0 {
		return m.Fit.Vocabulary // A language model predicts the next token, so its classes are the vocabulary.
	}
	return m.Fit.Classes
}
