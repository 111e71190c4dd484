package tabular

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/source"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// files are the files of a table. The first one gives it its columns.
type files struct {
	list    []source.TableFile
	next    int
	name    string // of the table
	options *Options
	given   []shard.Column // the wanted columns, as Open got them
	wanted  []shard.Column
	dir     source.Dir
	field   string          // of the job
	ctx     context.Context // of the pass
	doing   string
}

// Open opens a table and reads its header. The wanted columns must be there; they say how
// the training set writes its numbers.
func Open(ctx context.Context, e source.Dir, s File, o *Options, wanted []shard.Column) (*Rows, error) {
	list, err := e.TableFiles(ctx, s.Field, s.Name)
	if err != nil {
		return nil, err
	}
	r := &Rows{Part: s.Part, Number: -1, fitted: s.Training, skips: s.Skips}
	r.numericMarkers = slices.ContainsFunc(o.MissingWords, func(word string) bool { return textfile.ParsePlain(word) != textfile.Plain{} })
	for _, word := range o.MissingWords {
		if d := textfile.ParseDecimal(word); d != 0 {
			r.markers = append(r.markers, d)
		}
	}
	r.files = files{list: list, name: s.Name, options: o, given: wanted, wanted: wanted, dir: e, field: s.Field, ctx: ctx, doing: s.Doing}
	if s.Training {
		r.noteMixedFiles()
		r.noteMissingShards()
	}
	if err = r.openNext(); err == nil && s.Part.Group != "" {
		r.groups, err = splitGroups(ctx, e, s, o, wanted)
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// splitName matches the path of a file that is named for a split, or lies in such a folder.
var splitName = regexp.MustCompile(`(?i)(?:^|[/_.=-])(train|test|val|dev)(?:ing|id|idation)?(?:$|[/_.\d-])`)

// noteMixedFiles warns of files that hardly belong to one table: those of different splits, and
// copies in different formats.
func (r *Rows) noteMixedFiles() {
	var firstSplit, firstFile string
	stems := map[string]string{}
	for _, file := range r.files.list {
		var other string
		if found := splitName.FindAllStringSubmatch(file.Name, -1); found != nil {
			if split := strings.ToLower(found[len(found)-1][1]); firstSplit == "" {
				firstSplit, firstFile = split, file.Name
			} else if split != firstSplit {
				other = firstFile
			}
		}
		plain := source.Uncompressed(file.Name)
		stem := plain
		if extension := path.Ext(plain); !strings.ContainsAny(extension, "0123456789") { // not data.001
			stem = strings.TrimSuffix(plain, extension)
		}
		if other = cmp.Or(other, stems[stem]); other != "" {
			r.Notes = append(r.Notes, Note{File: r.files.name, kind: "mixed", Message: fmt.Sprintf(
				"%s and %s are read as one table; if they are different splits or copies, name one file, or a pattern such as train-*.csv", other, file.Name)})
			return
		}
		stems[stem] = file.Name
	}
}

// shardName matches a shard of a Hugging Face dataset, such as train-00000-of-00002.parquet.
var shardName = regexp.MustCompile(`^(.*-)\d{5}-of-(\d{5}).*\.parquet$`)

// noteMissingShards warns of a table that has fewer shards than their names count.
func (r *Rows) noteMissingShards() {
	if name := shardName.FindStringSubmatch(r.files.list[0].Name); name != nil {
		if all, _ := strconv.Atoi(name[2]); len(r.files.list) < all {
			r.Notes = append(r.Notes, Note{File: r.files.name, kind: "shards", Message: fmt.Sprintf(
				"is %d of %d shards; to read all, name the pattern '%s*.parquet', in quotes", len(r.files.list), all, name[1])})
		}
	}
}

// Close closes the file.
func (r *Rows) Close() error {
	if r.cursor != nil {
		r.cursor.close()
	}
	if r.Source == nil || r.Source.OS == nil {
		return nil
	}
	return r.Source.Close()
}

// FileName returns the file of the row if the table is a folder or a pattern, otherwise "".
func (r *Rows) FileName() string {
	if f := &r.files; f.next > 0 && f.list[f.next-1].Name != f.name {
		return f.list[f.next-1].Name
	}
	return ""
}

// nextFile moves on at the end of a file. After the last one, messages name the whole table.
func (r *Rows) nextFile() error {
	if r.files.next == len(r.files.list) {
		r.Source.Name = r.files.name
		return io.EOF
	}
	err := r.openNext()
	if row := RowError(err); row != nil { // of the header, so that no other row can be read
		row.Err = errors.New(row.Msg)
	}
	return err
}

// openNext reads the header of the next file, and matches its columns with those of the table.
func (r *Rows) openNext() error {
	f := &r.files
	file := f.list[f.next]
	if label := f.options.Unnest.Label; label != "" { // it is added like the key of a folder
		file.Keys, file.Values = append(slices.Clip(file.Keys), label), append(slices.Clip(file.Values), "")
	}
	src, err := f.dir.Open(f.field, file.Name)
	if err != nil {
		return err
	}
	err = r.Close()
	names, columns := r.Names, r.Columns
	r.Source, r.Options, r.Names, r.Columns, r.fileState = src, f.options, nil, nil, fileState{}
	if r.cache = parsecache.Of(f.ctx, f.dir.Parsed, src.OS); r.cache != nil {
		src.Prefix = r.cache.Head
	}
	if f.next++; err == nil {
		keys := indexNames(file.Keys)
		err = r.begin(slices.DeleteFunc(slices.Clone(f.wanted), func(c shard.Column) bool { return len(file.Keys) > 0 && keys.find(c.Name) >= 0 }))
	}
	if err != nil {
		return err
	}
	if r.cursor != nil {
		r.cursor.header = r.cursor.done - int64(len(r.ahead))
	}
	r.fileNames = slices.Clone(r.Names)
	r.addPartitions(file)
	if f.next > 1 {
		return r.match(names, columns)
	}
	r.expectUnits(f.given)
	r.target = slices.Index(r.Names, r.Options.ClassTarget)
	if r.fitted { // the other files have a header if the first has one
		f.options = r.Options
	}
	f.wanted = r.required()
	return nil
}

// addPartitions adds the keys of Hive-style folders as columns, unless the file has them.
func (r *Rows) addPartitions(file source.TableFile) {
	for i, key := range file.Keys {
		if findColumn(r.Names, key) >= 0 {
			continue
		}
		if at := slices.IndexFunc(r.files.wanted, func(c shard.Column) bool { return strings.EqualFold(c.Name, key) }); at >= 0 {
			key = r.files.wanted[at].Name
		}
		r.Names, r.partitions = append(r.Names, key), append(r.partitions, file.Values[i])
		r.Columns = append(r.Columns, r.typedColumn(key))
	}
}

// required returns the columns that every file must have.
func (r *Rows) required() (all []shard.Column) {
	wanted := firstByName(r.files.wanted)
	for at, name := range r.Names {
		switch ignored := r.Options.Ignored != nil && r.Options.Ignored(name); {
		case name == "" || ignored && !r.Options.Series || r.Columns[at].Remarks:
		case wanted[name] != nil:
			all = append(all, *wanted[name])
		case r.fitted && r.Options.Trained == nil && !remarksName.MatchString(name):
			all = append(all, shard.Column{Name: name, Decimal: textfile.NoDecimals})
		}
	}
	return all
}

// match puts the columns of a later file in the order of the table's.
func (r *Rows) match(names []string, before []Column) error {
	own, columns := r.Names, r.Columns
	r.Names, r.Columns, r.order = names, before, make([]int, len(names))
	first, index := r.files.list[0].Name, indexNames(own)
	for at, name := range names {
		if r.order[at] = index.find(name); name == "" {
			r.order[at] = -1
		}
		if r.order[at] >= 0 {
			r.Columns[at].follow(columns[r.order[at]])
		} else if slices.ContainsFunc(r.files.wanted, func(c shard.Column) bool { return c.Name == name }) {
			return r.Source.Errorf("has no column %q, but %s has; its columns are %s. Select the files of one table with a pattern such as train-*.csv",
				name, first, wording.ClipList(own))
		}
	}
	for i, name := range own {
		if name != "" && !slices.Contains(r.order, i) && r.fitted {
			r.note("column "+name, 0, "column %q is ignored, as %s does not have it", name, first)
		}
	}
	return nil
}

// arrange returns the fields of a row of the file in the order of the table's columns, in buffer if that differs.
func (r *Rows) arrange(buffer *[]string, fields []string) []string {
	if r.order == nil && r.partitions == nil {
		return fields
	}
	all := append((*buffer)[:0], fields[:min(len(fields), len(r.fileNames))]...)
	for len(all) < len(r.fileNames) {
		all = append(all, "")
	}
	all = append(all, r.partitions...)
	n := len(all)
	for _, from := range r.order {
		if all = append(all, ""); from >= 0 {
			all[len(all)-1] = all[from]
		}
	}
	if *buffer = all; r.order == nil {
		return all
	}
	return all[n:]
}

// Note is a warning about something in a file that was skipped or assumed.
type Note struct {
	File    string
	Line    int
	Message string
	kind    string
}

// note adds the first note of a kind.
func (r *Rows) note(kind string, line int, format string, args ...any) {
	if !slices.ContainsFunc(r.Notes, func(n Note) bool { return n.kind == kind }) {
		r.Notes = append(r.Notes, Note{r.Source.Name, line, fmt.Sprintf(format, args...), kind})
	}
}
