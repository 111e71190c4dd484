package textfile

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// FoldName normalizes a column name for comparison, by ignoring case, spaces and underscores.
func FoldName(name string) string { return cell.Fold(strings.ReplaceAll(name, "_", "")) }

// Merge combines the schemas of several JSON files. Each call adds the root of one file's schema to the receiver, which
// should start as the zero value. A key keeps the spelling from the first file that has it. The evidence for the
// decimal separator (Point and Comma) is not merged, because each file has its own number notation.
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
		// If one file has both spellings of a name, they are two different keys.
		if into == nil || into.Name != m.Name && given[into.Name] {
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

// find looks up a member of a merged key by name, ignoring case, spaces and underscores. It returns nil if there is no
// such member.
func (k *Key) find(name string) *Key {
	if m := k.byName[name]; m != nil {
		return m
	}
	return k.byFoldedName[FoldName(name)]
}

// Shares reports whether a file has at least one top-level key in common with any other file. The receiver is the
// merged schema of all files. The argument is the schema of the file in question, and must already have been merged
// into the receiver.
func (k *Key) Shares(root *Key) bool {
	return slices.ContainsFunc(root.Members, func(m *Key) bool {
		merged := k.find(m.Name)
		return merged != nil && merged.files > 1
	})
}
