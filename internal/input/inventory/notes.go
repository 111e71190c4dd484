package inventory

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// besideTable returns the doubt about a folder that has other files beside its tables, such as notes or a script, or "".
//
// It leaves nothing out, because readers go by content: notes.txt and data.R may well be further parts of the table.
// A file that begins as the table does is taken for one. Another table, such as a codebook, shows by its header.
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
	columns := headerOf(root, table)
	others := filter(files, func(name string) bool {
		if isSure(name) || extension(name) == extension(table) {
			return len(columns) > 0 && lacksAny(headerOf(root, name), columns)
		}
		return !bytes.Equal(FileIn(root, name).Head(), head)
	})
	if len(others) == 0 {
		return ""
	}

	tables := filter(files, func(name string) bool { return extension(name) == extension(table) && !slices.Contains(others, name) })
	return "has " + suggest.Shortened(others) + " beside the table " + table + "; to leave out other tables, notes and scripts, name the table instead of the folder: " +
		remedy.ShellPath(Within(folder, cmp.Or(patternOf(tables, files), table)))
}

// headerOf returns the names in the first line of an uncompressed CSV file. It returns nil for other files,
// and if that line may be a title or a record instead.
func headerOf(root fs.FS, name string) []string {
	if !filekind.Is(name, filekind.Delimited) {
		return nil
	}
	file, err := root.Open(name)
	if err != nil {
		return nil
	}
	defer file.Close() // opened for reading only

	line, err := bufio.NewReaderSize(file, 64<<10).ReadSlice('\n')
	text := strings.TrimSpace(string(line)) // otherwise the line end would be a second name in "Title,,,"
	names := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",;\t|", r) })
	if err != nil || len(names) < 2 {
		return nil
	}
	for i := range names {
		names[i] = strings.Trim(names[i], "\ufeff\" \r\n")
		if _, err := strconv.ParseFloat(names[i], 64); err == nil {
			return nil
		}
	}
	return names
}

// lacksAny reports whether a header is known, and lacks one of some columns.
func lacksAny(header, columns []string) bool {
	return header != nil && slices.ContainsFunc(columns, func(column string) bool { return column != "" && !slices.Contains(header, column) })
}
