package tablefile

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// memberChoice chooses the columns of JSON records. The members of an object are columns, as those of a
// Parquet struct are. An object is one column of JSON text if the job names it, if it is a map, or if other
// records have a plain value in its place. A member that the job names is always a column, and then an
// object that it does not name is not, for the member may be the target. So a job that names
// all of the chosen columns gets the same ones.
type memberChoice struct {
	keys    []*textfile.Key // at any depth
	index   *nameIndex      // of their paths
	named   map[string]bool
	parents map[string]bool // of named members
	chosen  map[string]bool
	columns []string
	note    func(path, message string)
}

func newMemberChoice(top []*textfile.Key, note func(path, message string)) *memberChoice {
	c := &memberChoice{keys: allKeys(top), named: map[string]bool{}, parents: map[string]bool{}, chosen: map[string]bool{}, note: note}
	c.index = indexNames(textfile.Paths(c.keys))
	return c
}

// allKeys returns some keys and their members at any depth, level by level.
func allKeys(top []*textfile.Key) []*textfile.Key {
	keys := slices.Clone(top)
	for i := 0; i < len(keys); i++ {
		keys = append(keys, keys[i].Members...)
	}
	return keys
}

// name takes the names that the job uses, and returns those that lie in maps, sorted.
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

// parentOfAbsent returns the key whose objects could have a member that is not among the keys, or nil.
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

// choose adds the columns of some keys.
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

// add adds a column, and reports whether it is new.
func (c *memberChoice) add(path string) bool {
	if c.chosen[path] {
		return false
	}
	c.chosen[path], c.columns = true, append(c.columns, path)
	return true
}
