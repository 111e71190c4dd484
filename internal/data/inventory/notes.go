package inventory

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"io"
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

// besideTable returns a warning if a folder has other files beside its tables, such as notes or a script. Otherwise it
// returns "".
//
// It only warns and excludes no file, because a file such as notes.txt or data.R may well hold further rows of the
// table, and the readers detect formats from the content. A file with the same first bytes as the table is assumed to
// hold such rows. A different table, such as a codebook, is recognized by its header.
func (f *Folder) besideTable(ctx context.Context, folder string) string {
	root := os.DirFS(f.root)
	files, err := tablesIn(ctx, root, folder, "")
	if err != nil { // Leave the error to the dataset reader, which reports it later.
		return ""
	}

	const surelyTables = filekind.Delimited | filekind.JSONLines | filekind.Parquet | filekind.Workbook
	isSure := func(name string) bool { return filekind.Holds(name, surelyTables) }
	candidates := filter(files, isSure)
	if len(candidates) == 0 { // No extension identifies the table, as with iris.data beside iris.names.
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
	rows := firstRows(root, table)
	others := filter(files, func(name string) bool {
		if isSure(name) || extension(name) == extension(table) {
			return isOtherTable(firstRows(root, name), rows)
		}
		return !bytes.Equal(FileIn(root, name).Head(), head)
	})
	if len(others) == 0 {
		return ""
	}

	tables := filter(files, func(name string) bool { return extension(name) == extension(table) && !slices.Contains(others, name) })
	return "has " + suggest.Shortened(others) + " beside the table " + table + "; to leave out other tables, notes and scripts, use the table instead of the folder: " +
		remedy.ShellPath(Within(folder, cmp.Or(patternOf(tables, files), table)))
}

// isOtherTable reports whether a file is a different table than the main one, because its header lacks one of the main
// table's columns. Each argument holds the first rows of a file.
func isOtherTable(file, table [][]string) bool {
	if len(file) == 0 || len(table) == 0 || !mayBeHeader(file[0]) || !mayBeHeader(table[0]) {
		return false
	}

	// If the table has no numbers, a data row cannot be told from a header. A file with the same number of columns may
	// then hold further rows of the table, without a header.
	if len(file[0]) == len(table[0]) && !slices.ContainsFunc(table, hasNumber) {
		return false
	}
	return slices.ContainsFunc(table[0], func(column string) bool { return column != "" && !slices.Contains(file[0], column) })
}

// mayBeHeader reports whether a row could be a header. A row that fills only one field is a title, and a row with
// numbers is a record.
func mayBeHeader(row []string) bool {
	return len(filter(row, func(field string) bool { return field != "" })) > 1 && !hasNumber(row)
}

func hasNumber(row []string) bool {
	return slices.ContainsFunc(row, func(field string) bool {
		_, err := strconv.ParseFloat(field, 64)
		return err == nil
	})
}

// firstRows returns the first few rows of an uncompressed CSV file, and nil for other files.
// It chooses the separator that gives the most rows of equal width, and then the widest rows.
func firstRows(root fs.FS, name string) (best [][]string) {
	if !filekind.Is(name, filekind.Delimited) {
		return nil
	}
	file, err := root.Open(name)
	if err != nil {
		return nil
	}
	defer file.Close()

	head, err := io.ReadAll(io.LimitReader(file, 64<<10))
	if err != nil {
		return nil
	}
	for _, separator := range ",;\t|" {
		rows := splitRows(bytes.TrimPrefix(head, []byte("\ufeff")), separator)
		if len(rows) > 0 && (len(rows) > len(best) || len(rows) == len(best) && len(rows[0]) > len(best[0])) {
			best = rows
		}
	}
	return best
}

// splitRows parses up to five CSV rows. It stops at a row that has only one field, or a different number of fields than
// the first row.
func splitRows(head []byte, separator rune) (rows [][]string) {
	reader := csv.NewReader(bytes.NewReader(head))
	reader.Comma = separator
	reader.LazyQuotes = true
	for range 5 {
		row, err := reader.Read()
		if err != nil || len(row) < 2 {
			break
		}
		for i := range row {
			row[i] = strings.Trim(row[i], `" `)
		}
		rows = append(rows, row)
	}
	return rows
}
