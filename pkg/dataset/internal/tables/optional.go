package tables

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// maxUnknownKeys bounds the keys of a record that are compared with the name of an absent input.
const maxUnknownKeys = 100

// optionalKeys decides which inputs a JSON record or a map may leave out, for files and requests alike. An absent
// key is a null in training, so it is one in a new record too. An input is optional if the fit shows that it had gaps, and
// otherwise required. If a job fills gaps without recording them, an absent key gets a warning.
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
	if o.echo || !hasInput && len(unknown) > 0 { // the last is a record of another table
		return nil
	}

	unrecorded := o.Missing != "error" && o.Missing != "drop" && !o.MissingIndicator && !o.rules().RecordsGaps()
	accepted := map[string]string{}
	for _, name := range absent {
		c := k.inputs[name]
		if c == nil {
			continue
		}

		hint := misspelling(name, unknown)
		warning := "its key is absent, so it counts as missing" + hint
		hadGaps := c.Optional || c.Indicator && !o.isScored()
		switch {
		case hadGaps && hint == "":
			accepted[name] = ""
		case hadGaps:
			accepted[name] = warning
		case hasParent(keys, name): // the caller knows whether that is an object
		case unrecorded && hint == "" && len(keys) > 0:
			accepted[name] = warning
		}
	}
	return accepted
}

// misspelling returns the end of a message that names the key which resembles an absent column, or "".
func misspelling(column string, keys []string) string {
	if key := suggest.Word(column, keys); key != "" {
		return fmt.Sprintf("; rename %q if it is a misspelling", key)
	}
	return ""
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
