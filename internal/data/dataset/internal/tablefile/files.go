package tablefile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// files is the list of files that make up one table. The first file determines the table's columns, except that a JSON
// table may take its columns from all files.
type files struct {
	File
	list    []inventory.TableFile
	hasSums bool // At least one file so far had rows that are sums of other rows.
	next    int
	options *Options
	given   []shard.Column // the wanted columns as originally passed to Open
	wanted  []shard.Column
	merged  *textfile.Key // union of the keys in all JSON files; nil until mergedKeys is called
	dir     datafile.Dir
	ctx     context.Context // context of the current pass
}

// Open opens a table and reads its header. The last argument lists the columns that the table must have. They guide the
// detection of the header and the CSV dialect, and their fitted parameters tell the reader which number formats the
// training set used.
func Open(ctx context.Context, e datafile.Dir, s File, o *Options, wanted []shard.Column) (*Rows, error) {
	list, notes, err := List(ctx, e, s, o)
	if err != nil {
		return nil, err
	}
	r := &Rows{Part: s.Part, Notes: notes}
	r.Number, r.rescan = -1, r.files.scan
	// Record whether any marker for missing values looks like a number, so that Plain does not return it as one.
	r.numericMarkers = slices.ContainsFunc(o.MissingWords, func(word string) bool { return cell.ParsePlain(word) != cell.Plain{} })
	words := o.MissingWords
	if len(o.Labels) > 0 {
		words = append(slices.Clip(words), inventory.NoLabel, inventory.NoLabel+".0")
	}
	for _, word := range words {
		if d := cell.ParseDecimal(word); d != 0 {
			r.markers = append(r.markers, d)
		}
	}
	r.files = files{File: s, list: list, options: o, given: wanted, wanted: wanted, dir: e, ctx: ctx}
	if s.Training && !list[0].IsText {
		r.Notes = append(r.files.mixed(), r.files.missingShards()...)
	}
	err = r.openNext()
	if err == nil && s.Part.Group != "" {
		r.groups, err = splitGroups(ctx, e, s, o, wanted)
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// mixed returns a warning if the files are unlikely to belong to one table, because they appear to be different splits
// or copies of the same data in different formats.
func (f *files) mixed() []Note {
	var names []string
	for _, file := range f.list {
		names = append(names, file.Name)
	}

	first, other := inventory.Mixed(names)
	stems := map[string]string{}
	for i := 0; i < len(names) && other == ""; i++ {
		stem := filekind.Uncompressed(unicode15.ToLower(names[i]))
		// Keep a numeric extension, as in data.001, because it numbers a part rather than naming a format.
		if extension := path.Ext(stem); !strings.ContainsAny(extension, "0123456789") {
			stem = strings.TrimSuffix(stem, extension)
		}
		if stems[stem] != "" {
			first, other = stems[stem], names[i]
		}
		stems[stem] = names[i]
	}

	if other == "" {
		return nil
	}
	return []Note{{File: f.Name, kind: "mixed", Message: fmt.Sprintf(
		"%s and %s are read as one table; if they are different splits or copies, name one file, or a pattern such as train-*.csv", first, other)}}
}

// missingShards returns a warning if the table has fewer files than their names indicate, as when only
// train-00000-of-00004 is given.
func (f *files) missingShards() []Note {
	all, pattern := inventory.Shards(f.list[0].Name)
	if len(f.list) >= all {
		return nil
	}
	return []Note{{File: f.Name, kind: "shards", Message: fmt.Sprintf("only %d of %d shards are read; to read all of them, use the pattern '%s', in quotes", len(f.list), all, pattern)}}
}

// FileName returns the name of the file that contains the current row if the table was given as a folder or a pattern,
// or if each row is a text file. Otherwise it returns "".
func (r *Rows) FileName() string {
	if f := &r.files; f.next > 0 && (f.list[f.next-1].Name != f.Name || f.list[0].IsText) {
		return f.list[f.next-1].Name
	}
	return ""
}

// nextFile opens the table's next file, or returns io.EOF if there is none. After the last file, error messages refer
// to the table as a whole.
func (r *Rows) nextFile() error {
	if r.files.next == len(r.files.list) {
		r.Source.Name = r.files.Name
		return io.EOF
	}
	err := r.openNext()
	// An error in the header makes the whole file unreadable, so do not report it as an error of a single row.
	if row := RowError(err); row != nil {
		row.Err = errors.New(row.Msg)
	}
	return err
}

// openNext reads the header of the next file, and matches its columns with those of the table.
func (r *Rows) openNext() error {
	f := &r.files
	part := f.list[f.next]
	// For a reranker, add the column that labels each text pair as 1 or 0. It is not in the file, so add it like a
	// column that comes from a Hive-style folder name such as year=2024.
	if label := f.options.Unnest.Label; label != "" {
		part.Keys, part.Values = append(slices.Clip(part.Keys), label), append(slices.Clip(part.Values), "")
	}
	names, columns := r.Names, r.Columns
	if err := f.openWithSums(&r.file, part, &r.Notes); err != nil {
		return err
	}
	r.skip(aboveHeader, 1, r.Above)
	r.skip(empty, r.firstLeading, r.leading)
	f.next++
	if r.json != nil && !r.json.Lines {
		r.Source.Record = &r.Number
	}
	r.Names, r.Columns, r.arrangement = slices.Clone(r.names), r.columns, arrangement{width: len(r.names)}
	if r.head != nil {
		if err := r.survey(r.headRow, r.whole); err != nil {
			return err
		}
	}
	r.addPartitions(part)
	if f.next > 1 {
		return r.match(names, columns)
	}
	r.expectUnits(f.given)
	r.target = slices.Index(r.Names, r.Options.ClassTarget)
	if r.isTraining { // If the first training file has a header, expect one in the other files too.
		f.options = r.Options
	}
	f.wanted = r.required()
	return nil
}

// openWithSums opens one file of the table and reads its header. It also finds the file's total rows, which are sums of
// other rows, so that they can be skipped from the start.
func (f *files) openWithSums(into *file, part inventory.TableFile, notes *[]Note) error {
	if err := f.open(into, part, notes); err != nil || !into.mayHaveSums() || f.next >= maxPlainFiles && !f.hasSums {
		return err
	}
	found, consumed := into.findSums()
	if consumed {
		if err := f.open(into, part, notes); err != nil {
			return err
		}
	}
	f.hasSums = f.hasSums || len(found.Rows) > 0
	into.setSums(found)
	return nil
}

// openSource opens one file of the table, and stores its state in the first argument. If that argument still holds an
// open file, openSource closes it.
func (f *files) openSource(into *file, part inventory.TableFile, notes *[]Note) error {
	src, err := f.dir.Open(f.Field, part.Name)
	if err != nil {
		return err
	}
	err = into.Close()
	*into = file{stream: stream{Source: src, ctx: f.ctx, doing: f.Doing}, Options: f.options, isTraining: f.Training, later: f.next > 0, skips: f.Skips, notes: notes}
	into.cache = parsecache.Of(f.ctx, f.dir.Parsed, f.dir.Scope, src.OS)
	if into.cache != nil {
		src.Prefix = into.cache.Head
	}
	if len(f.list) > 1 {
		into.mergedKeys = f.mergedKeys
	}
	return err
}

// open opens one file of the table and reads its header. The new file's state overwrites the first argument.
func (f *files) open(into *file, part inventory.TableFile, notes *[]Note) error {
	if part.IsText {
		return f.openTextFile(into, part.Name, notes)
	}
	if err := f.openSource(into, part, notes); err != nil {
		return err
	}

	keys := indexNames(part.Keys)
	err := into.begin(slices.DeleteFunc(slices.Clone(f.wanted), func(c shard.Column) bool { return len(part.Keys) > 0 && keys.find(c.Name) >= 0 }))
	if into.cursor != nil {
		into.cursor.header = into.cursor.done - int64(len(into.ahead))
	}
	return err
}

// addPartitions adds a column for each Hive-style folder name in the file's path, such as year=2024, unless the file
// already has that column.
func (r *Rows) addPartitions(file inventory.TableFile) {
	for i, key := range file.Keys {
		if findColumn(r.Names, key) >= 0 {
			continue
		}
		if at := slices.IndexFunc(r.files.wanted, func(c shard.Column) bool { return unicode15.EqualFold(c.Name, key) }); at >= 0 {
			key = r.files.wanted[at].Name
		}
		r.Names, r.partitions = append(r.Names, key), append(r.partitions, file.Values[i])
		r.Columns = append(r.Columns, r.typedColumn(key))
	}
}

// required returns the columns of the first file that every later file of the table must also have.
func (r *Rows) required() (all []shard.Column) {
	wanted := firstByName(r.files.wanted)
	for at, name := range r.Names {
		switch ignored := r.Options.Ignored != nil && r.Options.Ignored(name); {
		case name == "" || ignored && !r.Options.Series || r.Columns[at].Remarks:
		case wanted[name] != nil:
			all = append(all, *wanted[name])
		case r.isTraining && r.Options.Trained == nil && !remarksName.MatchString(name):
			all = append(all, shard.Column{Name: name, Decimal: cell.NoDecimals})
		}
	}
	return all
}

// match maps the columns of a newly opened file to the table's columns, which were set by the first file. It returns an
// error if a wanted column is absent.
func (r *Rows) match(names []string, before []Column) error {
	own, columns := r.Names, r.Columns
	r.Names, r.Columns, r.order = names, before, make([]int, len(names))
	first, index := r.files.list[0].Name, indexNames(own)
	for at, name := range names {
		r.order[at] = index.find(name)
		if name == "" {
			r.order[at] = -1
		}
		if r.order[at] >= 0 {
			r.Columns[at].follow(columns[r.order[at]])
		} else if slices.ContainsFunc(r.files.wanted, func(c shard.Column) bool { return c.Name == name }) {
			return r.Source.NoColumnf("%q, although %s has it; its columns are %s. Select the files of one table with a pattern such as train-*.csv",
				name, first, wording.ClipList(own))
		}
	}
	for i, name := range own {
		if name != "" && !slices.Contains(r.order, i) && r.isTraining {
			r.note("column "+name, 0, "column %q is ignored, because %s does not have it%s", name, first, r.mergeAdvice())
		}
	}
	return nil
}

// mergeAdvice returns advice on how to read the keys of all JSON files as columns, or "" if that advice does not apply.
func (r *Rows) mergeAdvice() string {
	if r.json == nil || !namedJSON(r.files.list[0].Name) || r.Options.Rules.KeysOfWholeTable() {
		return ""
	}
	return r.Options.advice("; to read the keys of all files, use " + remedy.Set("data.rules", int(rules.NewestOfTables)))
}

// arrangement maps the columns of one file to the columns of the table that it belongs to.
type arrangement struct {
	width      int      // number of columns stored in the file itself
	partitions []string // values of the extra columns that come from Hive-style folder names
	order      []int    // for each table column, its index in the file or -1; nil for the first file
}

// arrange returns a row's fields in the table's column order. If that differs from the file's order, the result is
// stored in buffer.
func (a *arrangement) arrange(buffer *[]string, fields []string) []string {
	if a.order == nil && a.partitions == nil {
		return fields
	}
	all := append((*buffer)[:0], fields[:min(len(fields), a.width)]...)
	for len(all) < a.width {
		all = append(all, "")
	}
	all = append(all, a.partitions...)
	n := len(all)
	for _, from := range a.order {
		all = append(all, "")
		if from >= 0 {
			all[len(all)-1] = all[from]
		}
	}
	*buffer = all
	if a.order == nil {
		return all
	}
	return all[n:]
}

// inFile returns the index that a table column has in the current file, or -1 if the file does not store that column.
func (a *arrangement) inFile(at int) int {
	if a.order != nil {
		at = a.order[at]
	}
	if at >= a.width {
		return -1
	}
	return at
}

// scan opens the table again and passes each row to the callback, until the callback returns false. It skips bad rows,
// and stops silently on any other error or if the number of columns has changed.
func (f *files) scan(columns int, see func(row *Row) bool) {
	rows, err := Open(f.ctx, f.dir, File{Field: f.Field, Name: f.Name, Doing: f.Doing, Training: f.Training, Skips: f.Skips}, f.options, f.given)
	if err != nil {
		return
	}
	defer rows.Close()
	for len(rows.Names) == columns {
		if err := rows.Next(); err == io.EOF || err != nil && RowError(err) == nil || err == nil && !see(&rows.Row) {
			return
		}
	}
}
