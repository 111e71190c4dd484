package tablefile

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// memberChoice decides which keys of nested JSON records become columns.
//
// Normally each member of an object is a column, as with the fields of a Parquet struct. An object becomes a single
// column of JSON text instead if the job mentions it, if it is a map with arbitrary keys, or if other records have a
// plain value in its place.
//
// A member that the job mentions is always a column. Its parent object is then not a column unless the job mentions the
// parent too, because the member may be the target, which the parent's text would leak. Under these rules, a job that
// lists all of the chosen columns gets the same columns again.
type memberChoice struct {
	keys    []*textfile.Key // all keys, at every depth
	index   *nameIndex      // finds a key by its dotted path
	named   map[string]bool
	parents map[string]bool // paths of the objects that contain a member that the job mentions
	chosen  map[string]bool
	columns []string
	note    func(path, message string)
}

func newMemberChoice(top []*textfile.Key, note func(path, message string)) *memberChoice {
	c := &memberChoice{keys: allKeys(top), named: map[string]bool{}, parents: map[string]bool{}, chosen: map[string]bool{}, note: note}
	c.index = indexNames(textfile.Paths(c.keys))
	return c
}

// allKeys returns the given keys and all of their nested members, in breadth-first order.
func allKeys(top []*textfile.Key) []*textfile.Key {
	keys := slices.Clone(top)
	for i := 0; i < len(keys); i++ {
		keys = append(keys, keys[i].Members...)
	}
	return keys
}

// name records the column names that the job mentions. It returns, sorted, the names that refer to an entry inside a
// map.
func (c *memberChoice) name(names []string) (inMaps []string) {
	for _, name := range names {
		if at := c.index.find(name); at >= 0 {
			name = c.keys[at].Path
		} else if parent := c.parentOfAbsent(name); parent != nil && parent.Map {
			inMaps = append(inMaps, name)
		}
		c.named[name] = true
		for parent := range textfile.Parents(name) {
			c.parents[parent] = true
		}
	}
	slices.Sort(inMaps)
	return inMaps
}

// parentOfAbsent takes the path of a member that is not among the known keys, and returns the closest ancestor that
// could contain it. It returns nil if the path is known or has no such ancestor.
func (c *memberChoice) parentOfAbsent(path string) *textfile.Key {
	if c.index.find(path) >= 0 {
		return nil
	}
	for parent := range textfile.Parents(path) {
		if at := c.index.find(parent); at >= 0 {
			if k := c.keys[at]; k.Map || len(k.Members) > 0 || !k.Plain {
				return k
			}
			break
		}
	}
	return nil
}

// choose recursively decides which of the keys and their members become columns. If onlyNamed is set, it chooses only
// the keys that the job mentions.
func (c *memberChoice) choose(keys []*textfile.Key, onlyNamed bool) {
	const remedy = ", so its members are not columns; to read some, give them types in data.columns, as OBJECT.KEY"
	for _, k := range keys {
		isColumn := true
		switch {
		case c.named[k.Path]:
		case onlyNamed:
			isColumn = false
		case !k.Map && len(k.Members) == 0:
		case c.parents[k.Path], !k.Map && !k.Plain:
			isColumn = false
		case k.Map:
			c.note(k.Path, "has many keys that few records share"+remedy)
		default:
			c.note(k.Path, "has both objects and other values"+remedy)
		}
		if isColumn && !c.add(k.Path) {
			c.note(k.Path, "is both a key with a dot and the member of an object; of a record that has both, only the key is read, so rename one if they differ")
		}
		c.choose(k.Members, onlyNamed || isColumn)
	}
}

// add adds the column with the given path, and returns false if it had already been added.
func (c *memberChoice) add(path string) bool {
	if c.chosen[path] {
		return false
	}
	c.chosen[path], c.columns = true, append(c.columns, path)
	return true
}
