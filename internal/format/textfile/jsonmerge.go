package textfile

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// FoldName removes what may differ between two spellings of a column's name: case, spaces and underscores.
func FoldName(name string) string { return cell.Fold(strings.ReplaceAll(name, "_", "")) }

// Merge adds the root of a file's schema to k, which begins as the zero value. A key keeps the spelling of the first
// file that has it. Point and Comma are left out, because each file has its own notation.
func (k *Key) Merge(root *Key) { k.merge(root, true) }

func (k *Key) merge(other *Key, top bool) {
	k.files++
	k.Objects += other.Objects
	k.Values += other.Values
	k.Plain = k.Plain || other.Plain
	k.Empty = k.Empty || other.Empty
	if k.Map || other.Map {
		k.makeMap()
		return
	}

	given := make(map[string]bool, len(other.Members))
	for _, m := range other.Members {
		given[m.Name] = true
	}

	for _, m := range other.Members {
		into := k.find(m.Name)
		if into == nil || into.Name != m.Name && given[into.Name] { // two spellings in one file are two keys
			into = k.add(m.Name, top)
			if k.byFoldedName == nil {
				k.byFoldedName = map[string]*Key{}
			}
			k.byFoldedName[FoldName(m.Name)] = into
		}
		into.merge(m, false)
		into.checkMap(maxLearnedKeys, false)
	}
}

// find returns the member of a merged key that has a name in any spelling, or nil.
func (k *Key) find(name string) *Key {
	if m := k.byName[name]; m != nil {
		return m
	}
	return k.byFoldedName[FoldName(name)]
}

// Shares reports whether a root that was merged into k has a key in common with another one.
func (k *Key) Shares(root *Key) bool {
	return slices.ContainsFunc(root.Members, func(m *Key) bool {
		merged := k.find(m.Name)
		return merged != nil && merged.files > 1
	})
}
