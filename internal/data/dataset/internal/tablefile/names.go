package tablefile

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// nameIndex looks up a file's columns by name in constant time, and tolerates small differences in spelling.
type nameIndex struct {
	names []string
	exact map[string]int
	// byCase finds names that differ only in case or Unicode normalization. The indexes for inexact matches are built
	// only when an exact lookup first fails.
	byCase *cell.Similar
	loose  *cell.Similar
}

func indexNames(names []string) *nameIndex {
	x := &nameIndex{exact: make(map[string]int, len(names)), names: make([]string, len(names))}
	for at, name := range slices.Backward(names) {
		x.names[at] = strings.TrimSpace(name)
		x.exact[x.names[at]] = at
	}
	return x
}

// find returns the index of the column with the given name, or -1. If there is no exact match, it accepts a unique name
// that differs only in case or Unicode normalization. Failing that, it accepts a unique name that also differs in
// spaces and underscores.
func (x *nameIndex) find(want string) int {
	if at, found := x.exact[want]; found {
		return at
	}
	if x.byCase == nil {
		x.byCase = cell.NewSimilar(x.names, cell.FoldCase)
		x.loose = cell.NewSimilar(x.names, textfile.FoldName)
	}
	if at := x.byCase.Find(want); at >= 0 {
		return at
	}
	return x.loose.Find(want)
}

// match returns the column index for each wanted name, or -1 if there is none. It rejects an inexact match if two
// wanted names would share the column, or if the column is a target.
func (x *nameIndex) match(wanted []string, isTarget func(string) bool) []int {
	places, owners := make([]int, len(wanted)), map[int]string{}
	shared := map[int]bool{}
	for i, name := range wanted {
		places[i] = x.find(name)
		if owner, taken := owners[places[i]]; taken && owner != name {
			shared[places[i]] = true
		}
		owners[places[i]] = name
	}
	for i, at := range places {
		if at >= 0 && x.names[at] != wanted[i] && (shared[at] || isTarget(x.names[at])) {
			places[i] = -1
		}
	}
	return places
}

func columnNames(columns []shard.Column) []string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.Name
	}
	return names
}

// rename gives each wanted column of the file the spelling that the job uses. It returns the index of each wanted
// column, or -1 if the file lacks it.
func (f *file) rename(wanted []shard.Column) []int {
	names := columnNames(wanted)
	places := indexNames(f.names).match(names, f.Options.isTarget)
	for i, at := range places {
		if at >= 0 {
			f.names[at] = names[i]
		}
	}
	return places
}

// Renamed corrects the spelling of a row's keys. If the row has one of the wanted names only in a slightly different
// spelling, the result also has that value under the wanted name. The given row is not modified.
func (r *Row) Renamed(row map[string]any, wanted []string) map[string]any {
	if !slices.ContainsFunc(wanted, func(name string) bool { _, found := row[name]; return !found }) {
		return row
	}
	keys, renamed := slices.Sorted(maps.Keys(row)), maps.Clone(row)
	for i, at := range indexNames(keys).match(wanted, r.Options.isTarget) {
		if at >= 0 {
			renamed[wanted[i]] = row[keys[at]]
		}
	}
	return renamed
}

// findColumn returns the index of the wanted name in a list of column names, or -1. It tolerates differences in case,
// spaces and underscores.
func findColumn(names []string, want string) int { return indexNames(names).find(want) }

func hasAll(names []string, wanted []shard.Column) bool {
	x := indexNames(numbered(names))
	return !slices.ContainsFunc(wanted, func(c shard.Column) bool { return x.find(c.Name) < 0 })
}

// numbered makes duplicate names unique by appending a number, as pandas does: date, date.1, date.2.
func numbered(names []string) []string {
	out, uses := make([]string, len(names)), make(map[string]int, len(names))
	for at, name := range names {
		out[at] = strings.TrimSpace(name)
		uses[out[at]] = 0
	}
	for at, name := range out {
		n := uses[name]
		for taken := n > 0 && name != ""; taken; {
			out[at] = name + "." + strconv.Itoa(n)
			_, taken = uses[out[at]]
			if taken {
				n++
			}
		}
		uses[name] = n + 1
	}
	return out
}

// firstByName returns a map from each column name to the first column that has that name.
func firstByName(columns []shard.Column) map[string]*shard.Column {
	first := make(map[string]*shard.Column, len(columns))
	for i := len(columns) - 1; i >= 0; i-- {
		first[columns[i].Name] = &columns[i]
	}
	return first
}

// Index returns a map from each column name to the column's index.
func (r *Row) Index() map[string]int {
	index := make(map[string]int, len(r.Names))
	for at, name := range slices.Backward(r.Names) {
		index[name] = at
	}
	return index
}
