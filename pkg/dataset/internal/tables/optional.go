package tables

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// maxUnknownKeys bounds the keys of a record that are compared with the name of an absent input.
const maxUnknownKeys = 100

// optionalKeys decides which inputs a JSON record or a map may leave out, for files and requests alike. An absent
// key is a null in training, so it is one in a new record too. It gets a warning unless the fit shows, by an indicator,
// that the input had gaps. The lack of an indicator is no reason to refuse it, since a refit or a continued job trains on
// rows that the fit has not seen. It is refused if it seems to be misspelled or renamed.
type optionalKeys struct {
	opts    *CSV
	inputs  map[string]*shard.Column
	columns map[string]bool // all that the job or the fit names
	parents map[string]bool // the objects that hold them
}

func newOptionalKeys(o *CSV, m *shard.Manifest) *optionalKeys {
	k := &optionalKeys{opts: o, inputs: map[string]*shard.Column{}, columns: map[string]bool{}, parents: map[string]bool{}}
	for i, c := range m.Fit.Columns {
		k.inputs[c.Name] = &m.Fit.Columns[i]
	}

	for _, c := range slices.Concat(m.Fit.Columns, NamedColumns(o)) {
		k.columns[c.Name] = true
		for parent := range textfile.Parents(c.Name) {
			k.parents[parent] = true
		}
	}
	return k
}

// accept implements tablefile.Options.Optional.
func (k *optionalKeys) accept(absent, keys []string) map[string]string {
	o := k.opts
	unknown := k.unknown(keys)
	hasInput := len(absent) < len(k.inputs)
	if o.echo || len(keys) == 0 || !hasInput && len(unknown) > 0 { // the last is a record of another table
		return nil
	}

	fills := o.Missing != "error" && o.Missing != "drop"
	accepted := map[string]string{}
	for _, name := range absent {
		c := k.inputs[name]
		if c == nil {
			continue
		}

		hint := suggest.DidYouMean(name, unknown)
		warning := "its key is absent, so it counts as missing" + hint
		hadGaps := c.Indicator && !o.isScored()
		mayBeEmpty := c.Type == core.ColList || c.Type == core.ColText && len(o.Inputs) > 0
		switch {
		case hadGaps && hint == "":
			accepted[name] = ""
		case hadGaps:
			accepted[name] = warning
		case hint != "", k.wasComplete(c) && len(unknown) > 0:
		case hasParent(keys, name): // the caller knows whether that is an object
		case fills, mayBeEmpty && hasInput && len(unknown) == 0:
			accepted[name] = warning
		}
	}
	return accepted
}

// hasParent reports whether a member lies within one of the keys.
func hasParent(keys []string, member string) bool {
	for parent := range textfile.Parents(member) {
		if slices.Contains(keys, parent) {
			return true
		}
	}
	return false
}

// wasComplete reports whether an input lacks the indicator that a null in a training row would have given it.
func (k *optionalKeys) wasComplete(c *shard.Column) bool {
	nullIsGap := len(k.opts.MissingWords) > 0 && c.Type != core.ColList
	return k.opts.MissingIndicator && nullIsGap && isDense(c.Type) && !c.Token && !c.Indicator
}

// unknown returns the first keys that neither are columns, nor hold any, nor lie within one.
func (k *optionalKeys) unknown(keys []string) (unknown []string) {
	for _, key := range keys {
		known := k.columns[key] || k.parents[key]
		for parent := range textfile.Parents(key) {
			known = known || k.columns[parent]
		}
		if !known && len(unknown) < maxUnknownKeys {
			unknown = append(unknown, key)
		}
	}
	return unknown
}
