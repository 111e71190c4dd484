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

// nameIndex finds columns among the names of a file in constant time.
type nameIndex struct {
	names  []string
	exact  map[string]int
	byCase *cell.Similar // both are nil until a name is missed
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

// find returns the place of a name, or -1. Without the exact name, it takes the only one that differs by
// case and Unicode normalization, or else the only one that also differs by spaces and underscores.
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

// match returns the places of the wanted names, or -1. A column is never taken for two of them, nor a target for another.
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

// rename spells the wanted columns as the job does, and returns their places, or -1.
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

// Renamed returns a row of values that has the wanted names in place of keys that are spelled otherwise.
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

// findColumn is nameIndex.find for one name.
func findColumn(names []string, want string) int { return indexNames(names).find(want) }

func hasAll(names []string, wanted []shard.Column) bool {
	x := indexNames(numbered(names))
	return !slices.ContainsFunc(wanted, func(c shard.Column) bool { return x.find(c.Name) < 0 })
}

// numbered returns the names with a number behind those that recur, as pandas does: date, date.1, date.2.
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
			if _, taken = uses[out[at]]; taken {
				n++
			}
		}
		uses[name] = n + 1
	}
	return out
}

// firstByName returns the first column of each name.
func firstByName(columns []shard.Column) map[string]*shard.Column {
	first := make(map[string]*shard.Column, len(columns))
	for i := len(columns) - 1; i >= 0; i-- {
		first[columns[i].Name] = &columns[i]
	}
	return first
}

// Index returns the place of each column by its name.
func (r *Row) Index() map[string]int {
	index := make(map[string]int, len(r.Names))
	for at, name := range slices.Backward(r.Names) {
		index[name] = at
	}
	return index
}
