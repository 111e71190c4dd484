package tables

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// maxUnknownKeys limits how many of a record's unknown keys are checked for being a misspelling of an absent input.
const maxUnknownKeys = 100

// optionalKeys decides which inputs a JSON record or a Go map may omit. The same rules apply to files and to prediction
// requests.
//
// An absent key is read as null in training, so it is read as null in a new record too. An input is optional if the
// manifest shows that it had missing values in training, and is required otherwise. If the job imputes missing values
// without recording them in the manifest, an absent key is accepted with a warning.
type optionalKeys struct {
	opts    *CSV
	inputs  map[string]*shard.Column
	columns map[string]bool // every column that the job or the manifest mentions
	parents map[string]bool // paths of the JSON objects that contain those columns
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

// accept implements tablefile.Options.Optional. Given the columns that a record lacks and the keys that it has, it
// returns the absent columns that may be treated as missing, each with a warning or "".
func (k *optionalKeys) accept(absent, keys []string) map[string]string {
	o := k.opts
	unknown := k.unknown(keys)
	hasInput := len(absent) < len(k.inputs)
	// Accept nothing for a time series, or for a record that has unknown keys but none of the inputs. Such a record
	// belongs to a different table.
	if o.isSeries || !hasInput && len(unknown) > 0 {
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
		hadGaps := c.Optional || c.Indicator && !o.scoresAnomalies()
		switch {
		case hadGaps && hint == "":
			accepted[name] = ""
		case hadGaps:
			accepted[name] = warning
		// The absent column is a nested member, and the record has one of its parent keys. Leave the decision to the
		// caller, because only the caller can see whether that parent holds an object.
		case hasParent(keys, name):
		case unrecorded && hint == "" && len(keys) > 0:
			accepted[name] = warning
		}
	}
	return accepted
}

// misspelling looks for a key that resembles the name of an absent column. It returns a hint to append to an error
// message, or "" if no key is similar.
func misspelling(column string, keys []string) string {
	if key := suggest.Word(column, keys); key != "" {
		return fmt.Sprintf("; rename %q if it is a misspelling", key)
	}
	return ""
}

// hasParent reports whether one of the keys is an ancestor of the given dotted path. For example, "a" is an ancestor of
// "a.b".
func hasParent(keys []string, member string) bool {
	for parent := range textfile.Parents(member) {
		if slices.Contains(keys, parent) {
			return true
		}
	}
	return false
}

// unknown returns up to maxUnknownKeys keys that are unrelated to the table. A key is related if it is a column,
// contains a column, or is nested inside a column.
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
