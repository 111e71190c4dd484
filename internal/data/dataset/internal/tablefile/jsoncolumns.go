package tablefile

import (
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// jsonColumns chooses the columns of a JSON file, given the root of the file's schema, and returns their dotted paths.
// It returns nil if the records are arrays rather than objects.
func (f *file) jsonColumns(own *textfile.Key, wanted []shard.Column) (_ []string, err error) {
	o := f.Options
	if len(own.Members) == 0 && !own.Empty {
		return nil, nil
	}

	root := own
	if o.Rules.KeysOfWholeTable() {
		if root, err = f.tableKeys(own); err != nil {
			return nil, err
		}
	}
	if root == own {
		own.FindMaps(o.Rules)
	}

	objects := map[string][]string{}
	c := newMemberChoice(root.Members, func(path, message string) { objects[message] = append(objects[message], path) })
	var inMaps []string
	if o.readsMembers() {
		inMaps = c.name(slices.Concat(o.Named, columnNames(o.Trained), columnNames(wanted)))
		c.choose(root.Members, o.predictsEachRow() && root.TooWide(len(c.keys)))
		f.noteObjects(objects)
	} else {
		c.columns = textfile.Paths(root.Members)
	}
	if f.isTraining && o.Rules.KeysOfWholeTable() && root.TooWide(len(c.columns)) {
		return nil, textfile.ErrTooWide
	}

	absent, err := f.absentColumns(c, own, wanted)
	if err != nil {
		return nil, err
	}
	for _, path := range slices.Concat(inMaps, absent) {
		c.add(path)
	}

	if len(own.Members) == 0 && len(c.columns) < max(len(wanted), 1) {
		return nil, f.Source.Errorf("all records are empty; give each record a key for every column, with null for a missing value")
	}
	if root != own {
		f.respell(c.columns, own)
	}
	return c.columns, nil
}

// noteObjects adds the warnings about columns that hold JSON objects. Columns that have the same message share one
// warning.
func (f *file) noteObjects(columnsByMessage map[string][]string) {
	if !f.isTraining {
		return
	}

	for _, message := range slices.Sorted(maps.Keys(columnsByMessage)) {
		columns := columnsByMessage[message]
		f.note("object "+columns[0], 0, "column %q %s%s", columns[0], message, wording.SameFor(columns[1:]))
	}
}

// absentColumns returns the wanted columns that no record of the file has, but that may be read as missing values
// instead of causing an error.
func (f *file) absentColumns(c *memberChoice, own *textfile.Key, wanted []shard.Column) (columns []string, _ error) {
	o := f.Options
	absent := slices.DeleteFunc(columnNames(wanted), func(name string) bool {
		parent := c.parentOfAbsent(name)
		// A file that lacks the target is unlabeled, so do not supply the target as a column of missing values.
		unlabeled := !f.later && !f.isTraining && o.isTarget(name)
		return c.index.find(name) >= 0 || parent != nil && parent.Map || unlabeled
	})
	if len(absent) == 0 {
		return nil, nil
	}

	table, err := f.tableKeys(own)
	if err != nil {
		return nil, err
	}
	inTable := indexNames(textfile.Paths(allKeys(table.Members)))

	var optional map[string]string
	if o.Optional != nil && !f.isTraining {
		optional = o.Optional(absent, textfile.Paths(c.keys))
	}

	for _, name := range absent {
		warning, isOptional := optional[name]
		parent := c.parentOfAbsent(name)
		switch {
		case isOptional && warning == "":
		// Read an absent member of an existing object as missing. In the first training file, leave it to cause an
		// error, because the job has then most likely misspelled its name.
		case parent != nil && o.readsMembers() && (f.later || !f.isTraining):
			if len(parent.Members) > 0 {
				f.note("absent "+name, 0, "no record has the member %q, so it counts as missing", name)
			}
		case isOptional:
			f.note("absent "+name, 0, "column %q: %s", name, warning)
		case inTable.find(name) >= 0:
			f.noteKeyOfOthers(name)
		default:
			continue
		}
		columns = append(columns, name)
	}
	return columns, nil
}

// noteKeyOfOthers warns that this file lacks a key that other files of the table have, which may mean that the key was
// renamed. It warns only once per table.
func (f *file) noteKeyOfOthers(path string) {
	f.note("key of others", 0, "no record has the key %q, which other files have, so it counts as missing", path)
}

// respell changes the table's column names in place to the spelling that this JSON file uses, which may differ in case
// or spacing. The second argument is the root of the file's schema.
func (f *file) respell(columns []string, own *textfile.Key) {
	paths := textfile.Paths(allKeys(own.Members))
	exact := make(map[string]bool, len(paths))
	for _, path := range paths {
		exact[path] = true
	}

	for i, at := range indexNames(paths).match(columns, func(string) bool { return false }) {
		switch {
		case exact[columns[i]]:
		case at >= 0:
			columns[i] = paths[at]
		// Warn only about top-level keys. A nested member may be absent just because its parent is null or a map.
		case !strings.Contains(columns[i], "."):
			f.noteKeyOfOthers(columns[i])
		}
	}
}
