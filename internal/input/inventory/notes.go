package inventory

import (
	"bytes"
	"cmp"
	"context"
	"io/fs"
	"os"
	"path"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// besideTable returns the doubt about a folder that has other files beside its tables, such as notes or a script, or "".
//
// It leaves nothing out, because readers go by content: notes.txt and data.R may well be further parts of the table.
// A file that begins as the table does is taken for one.
func (f *Folder) besideTable(ctx context.Context, folder string) string {
	root := os.DirFS(f.root)
	files, err := tablesIn(ctx, root, folder, "")
	if err != nil { // the reader of the data reports it
		return ""
	}

	const surelyTables = filekind.Delimited | filekind.JSONLines | filekind.Parquet | filekind.Workbook
	isSure := func(name string) bool { return filekind.Holds(name, surelyTables) }
	candidates := filter(files, isSure)
	if len(candidates) == 0 { // such as iris.data beside iris.names
		candidates = files
	}
	table, largest := candidates[0], int64(0)
	for _, name := range candidates {
		if info, err := fs.Stat(root, name); err == nil && info.Size() > largest {
			table, largest = name, info.Size()
		}
	}

	extension := func(name string) string { return path.Ext(filekind.Uncompressed(name)) }
	head := FileIn(root, table).Head()
	others := filter(files, func(name string) bool {
		return !isSure(name) && extension(name) != extension(table) && !bytes.Equal(FileIn(root, name).Head(), head)
	})
	if len(others) == 0 {
		return ""
	}

	tables := filter(files, func(name string) bool { return extension(name) == extension(table) })
	return "has " + suggest.Shortened(others) + " beside the table " + table + "; to leave out notes and scripts, name the table instead of the folder: " +
		remedy.ShellWord(Within(folder, cmp.Or(patternOf(tables, files), table)))
}
