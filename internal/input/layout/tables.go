package layout

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/splitname"
)

var (
	tableExtension = regexp.MustCompile(`(?i)\.(csv|tsv|txt|jsonl?|ndjson|parquet|pq|xls[xm]|conll\w*|iob2?|bio)(\.(gz|zstd?))?$`)
	anyExtension   = regexp.MustCompile(tableExtension.String() + "|" + tarExtensions)
	documentName   = regexp.MustCompile(`(?i)^(_|readme|licen[sc]e|dataset_infos?\.)`)
	// shardNumber matches the ends of train-00000-of-00002 and train_1.
	shardNumber = regexp.MustCompile(`([_.-])\d+(-of-\d+.*)?$`)
)

func isTable(name string) bool {
	return tableExtension.MatchString(name) && !documentName.MatchString(name)
}

// tableStem returns the name of a table without its extension and the number or wildcard of its shards.
func tableStem(name string) string {
	return strings.TrimRight(shardNumber.ReplaceAllString(strings.TrimSuffix(anyExtension.ReplaceAllString(name, ""), anyShard), ""), "_.-")
}

// anyShard is the glob pattern for the number of a shard.
const anyShard = "[0-9]*"

// HasTables reports whether there is a table anywhere in the folder.
func (f *Folder) HasTables() bool { return f.hasTables }

// Tables returns the splits of a folder of tables. Each is a file, numbered shards or a subfolder.
func (f *Folder) Tables() Layout {
	names := f.tableNames()
	if len(names) == 1 && f.folders[names[0]] != nil { // such as the folder data of a Hugging Face dataset
		return f.folders[names[0]].Tables()
	}
	groups := bySplit(names, tableStem)
	switch trains := groups[splitname.Train]; {
	case len(trains) == 0 || countSplits(groups) < 2:
		return f.configurations()
	case len(trains) > 1:
		return severalTrains(trains)
	}
	l := Layout{Splits: map[string]string{}}
	for _, name := range shortestFirst(names) {
		if split := splitname.Of(tableStem(name)); split == "" || l.Splits[split] != "" {
			l.Unused = append(l.Unused, path.Join(f.path, name))
		} else {
			l.Splits[split] = path.Join(f.path, name)
		}
	}
	return l
}

// configurations returns an ambiguous layout if subfolders have splits of their own, as the configurations of a Hugging Face dataset do.
func (f *Folder) configurations() Layout {
	var paths []string
	for _, name := range f.names((*Folder).HasTables) {
		if l := f.folders[name].Tables(); len(l.Splits) > 0 || l.Ambiguous != "" {
			paths = append(paths, f.folders[name].path)
		}
	}
	if len(paths) == 0 {
		return Layout{}
	}
	return Layout{Ambiguous: "has configurations with their own splits: " + suggest.Shortened(paths) + "; name one of these subfolders instead"}
}

// tableNames returns the files and subfolders with tables, and one pattern for files that differ only in their number.
func (f *Folder) tableNames() []string {
	shards := map[string][]string{}
	for _, name := range f.tables {
		extension := anyExtension.FindString(name)
		pattern := shardNumber.ReplaceAllString(strings.TrimSuffix(name, extension), "${1}"+anyShard) + extension
		shards[pattern] = append(shards[pattern], name)
	}
	names := f.names((*Folder).HasTables)
	for pattern, files := range shards {
		if len(files) == 1 && !IsArchive(pattern) { // a single archive has other rules for classes
			pattern = files[0]
		}
		names = append(names, pattern)
	}
	slices.Sort(names)
	return names
}
