package dataset

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// OnlyInput returns a spec and a manifest for reading records that have only one of the named inputs of m. If column is
// not empty, the input is read from that column instead of the column that was used in training.
func (s Spec) OnlyInput(m *shard.Manifest, input, column string) (Spec, *shard.Manifest, error) {
	table, ok := s.Options.(*CSV)
	i := slices.IndexFunc(m.Input.Features, func(f shard.Feature) bool { return f.Name == input })
	if !ok || i < 0 {
		return s, nil, fmt.Errorf("dataset: the records have no input named %q", input)
	}
	feature, o, only := m.Input.Features[i], *table, *m
	only.Fit.Columns = slices.DeleteFunc(slices.Clone(m.Fit.Columns), func(c shard.Column) bool { return !slices.Contains(feature.Columns, c.Name) })
	only.Fit.Tokenizers = slices.DeleteFunc(slices.Clone(m.Fit.Tokenizers), func(t shard.Tokenizer) bool { return t.Input != input })
	o.Tokenizers = slices.DeleteFunc(slices.Clone(o.Tokenizers), func(t Tokenizer) bool { return t.Input != input })
	if column != "" {
		if len(feature.Columns) != 1 {
			return s, nil, fmt.Errorf("cannot read the model's input %q from the single column %q, because it was trained on %d columns: %v",
				input, column, len(feature.Columns), feature.Columns)
		}
		feature.Columns, only.Fit.Columns[0].Name = []string{column}, column
		o.Columns = map[string]string{column: only.Fit.Columns[0].Type}
	}
	only.Input, only.Planes = shard.Input{Features: []shard.Feature{feature}}, nil
	o.Inputs, o.Weight = map[string][]string{input: feature.Columns}, ""
	s.Options = &o
	return s, &only, nil
}
