package tables

import (
	"bytes"
	"context"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
)

// EstimateBytes returns a low estimate of the size of the shards that a table will produce, assuming four bytes per
// column. It implements dataset.TableBytes.
func EstimateBytes(ctx context.Context, o CSV, e *core.Env, s core.Split) (int64, error) {
	files, _, err := tablefile.List(ctx, e.Dir, tablefile.File{Field: s.Path, Name: s.Files.Path}, ReadOptions(&o))
	files = slices.DeleteFunc(files, func(f inventory.TableFile) bool { return filekind.TableGrowth(f.Name) == 0 })
	if err != nil || len(files) == 0 {
		return 0, err
	}

	o = Sniffing(o)
	o.Totals = tablefile.KeepTotals // Do not search for total rows, which would take an extra pass over the file.
	s.Part = partition.Part{}
	filled := WithDefaults(&o)
	rows, err := csvSource{filled, e, s}.namedRows(ctx, "counting")
	if err != nil {
		return 0, err
	}
	defer rows.Close()

	const numberBytes = 4
	var recordBytes int64
	var required []int // A row is dropped if it has no value in one of these columns.
	for at, name := range rows.Names {
		if name == "" || ColumnType(filled, name) == core.ColIgnore {
			continue
		}
		recordBytes += numberBytes
		if filled.skipsRow(name) {
			required = append(required, at)
		}
	}

	var records int64
	// Count the complete rows exactly. A sample from the start of the file would miss unlabeled rows at the end.
	if len(required) > 0 {
		records, err = countComplete(filled, rows, required)
	} else {
		records, err = estimateRows(ctx, e.Dir, s.Path, files, rows)
	}
	return records * recordBytes, err
}

// countComplete counts the rows that have a value in all of the given columns.
func countComplete(o *CSV, rows *tablefile.Rows, columns []int) (records int64, _ error) {
	kinds := make([]string, len(rows.Names))
	for _, at := range columns {
		kinds[at] = ColumnType(o, rows.Names[at])
	}
	missing := func(at int) bool { return isMissing(rows, at, kinds[at]) }

	for err := rows.Next(); err != io.EOF; err = rows.Next() {
		if err != nil {
			return 0, err
		}
		if !slices.ContainsFunc(columns, missing) {
			records++
		}
	}
	return records, nil
}

// estimateRows estimates the number of rows in the files without parsing them all. A row can span several lines, so it
// counts the lines and multiplies by the ratio of rows to lines at the start of the first file.
func estimateRows(ctx context.Context, dir datafile.Dir, field string, files []inventory.TableFile, rows *tablefile.Rows) (int64, error) {
	const sampleRows = 1000

	var sampled, sampledLines int
	for first := rows.FileName(); sampled < sampleRows; sampled++ {
		err := rows.Next()
		if err == io.EOF || rows.FileName() != first {
			break
		}
		if err != nil {
			return 0, err
		}
		sampledLines = max(sampledLines+1, rows.Line)
	}

	var lines int64
	for _, f := range files {
		n, err := countLines(ctx, dir, field, f.Name)
		if err != nil {
			return 0, err
		}
		lines += n
	}
	return lines * int64(sampled) / int64(max(sampledLines, 1)), nil
}

// countLines returns the number of lines in a text file, or the number of rows in a Parquet file.
func countLines(ctx context.Context, dir datafile.Dir, field, name string) (int64, error) {
	f, err := dir.Open(field, name)
	if err != nil {
		return 0, err
	}
	defer f.Close()

	if table, err := parquetfile.Open(f.OS, f.Size); err == nil {
		return table.Rows(), nil
	}
	text, err := f.Reader(ctx)
	if err != nil {
		return 0, err
	}
	var lines lineCounter
	if _, err := text.WriteTo(&lines); err != nil {
		return 0, f.Unreadable(err)
	}
	return int64(lines), nil
}

type lineCounter int64

func (c *lineCounter) Write(p []byte) (int, error) {
	*c += lineCounter(bytes.Count(p, []byte{'\n'}))
	return len(p), nil
}
