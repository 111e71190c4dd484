package tabular

import (
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// nameIndex finds columns among the names of a file in constant time.
type nameIndex struct {
	names  []string
	folded map[string][]int // the places of the names that fold alike
}

func indexNames(names []string) nameIndex {
	x := nameIndex{names, make(map[string][]int, len(names))}
	for at, name := range names {
		key := fold(strings.TrimSpace(name))
		x.folded[key] = append(x.folded[key], at)
	}
	return x
}

// find returns the place of a name, or -1. Only one name may differ from it by the case of letters,
// and by how accents are stored.
func (x nameIndex) find(want string) int {
	alike := x.folded[fold(want)]
	for _, at := range alike[:min(len(alike), 2)] {
		if len(alike) == 1 || strings.TrimSpace(x.names[at]) == want {
			return at
		}
	}
	return -1
}

// fold returns one of the spellings that are equal to name under case folding and normalization.
func fold(name string) string {
	return strings.Map(func(r rune) rune {
		least := r
		for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
			least = min(least, other)
		}
		return least
	}, norm.NFC.String(name))
}

// findColumn is nameIndex.find for one name.
func findColumn(names []string, want string) int { return indexNames(names).find(want) }

func hasAll(names []string, wanted []shard.Column) bool {
	x := indexNames(names)
	return !slices.ContainsFunc(wanted, func(c shard.Column) bool { return x.find(c.Name) < 0 })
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
func (r *Rows) Index() map[string]int {
	index := make(map[string]int, len(r.Names))
	for at, name := range slices.Backward(r.Names) {
		index[name] = at
	}
	return index
}
