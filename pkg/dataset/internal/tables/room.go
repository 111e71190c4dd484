package tables

import (
	"bytes"
	"context"
	"io"
	"path"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
)

// EstimateBytes implements dataset.TableBytes.
func EstimateBytes(ctx context.Context, o CSV, e *core.Env, s core.Split) (int64, error) {
	files, err := e.Dir.TableFiles(ctx, s.Path, s.Files.Path)
	files = slices.DeleteFunc(files, func(f datafile.TableFile) bool {
		return path.Ext(f.Name) != ".parquet" && !slices.Contains([]string{".csv", ".tsv"}, path.Ext(datafile.Uncompressed(f.Name)))
	})
	if err != nil || len(files) == 0 {
		return 0, err
	}

	o = Sniffing(o)
	o.Totals = tablefile.KeepTotals // finding them takes a pass
	s.Part = partition.Part{}
	perLine, err := csvSource{WithDefaults(&o), e, s}.bytesPerLine(ctx)
	if err != nil || perLine == 0 {
		return 0, err
	}

	var lines int64
	for _, f := range files {
		n, err := countLines(ctx, e.Dir, s.Path, f.Name)
		if err != nil {
			return 0, err
		}
		lines += n
	}
	return int64(perLine * float64(lines)), nil
}

// bytesPerLine estimates what a line of the first file adds to the shards: four bytes for each column that is read. A column
// without a stated type counts only if its numbers both rise and fall, since an automatic job ignores constants and row numbers.
func (s csvSource) bytesPerLine(ctx context.Context) (float64, error) {
	const sampleRows, numberBytes = 1000, 4

	rows, err := s.namedRows(ctx, "sampling")
	if err != nil {
		return 0, err
	}
	defer rows.Close()

	o, file := s.opts, rows.FileName()
	columns := make([]trend, len(rows.Names))
	var records, lines int
	for range sampleRows {
		err := rows.Next()
		if err == io.EOF || rows.FileName() != file {
			break
		}
		if err != nil {
			return 0, err
		}

		dropped := false
		for at, name := range rows.Names {
			if ColumnType(o, name) == core.ColIgnore {
				continue
			}
			if v, ok := rows.Plain(at); ok {
				columns[at].add(v)
			} else if o.Missing == "drop" || IsTarget(o, name) {
				dropped = dropped || rows.Missing(at, rows.Field(at))
			}
		}
		if !dropped {
			records++
		}
		lines = max(lines+1, rows.Line)
	}

	width := 0
	for at, name := range rows.Names {
		stated := o.Columns[name] != "" || IsTarget(o, name)
		if columns[at].rises && columns[at].falls || stated && ColumnType(o, name) != core.ColIgnore {
			width++
		}
	}
	return float64(numberBytes*width) * float64(records) / float64(max(lines, 1)), nil
}

// trend records how the numbers of a column change from row to row.
type trend struct {
	last                float64
	begun, rises, falls bool
}

func (t *trend) add(v float64) {
	t.rises = t.rises || t.begun && v > t.last
	t.falls = t.falls || t.begun && v < t.last
	t.last, t.begun = v, true
}

// countLines counts the lines of a text, or the rows of a Parquet file.
func countLines(ctx context.Context, dir datafile.Dir, field, name string) (int64, error) {
	f, err := dir.Open(field, name)
	if err != nil {
		return 0, err
	}
	defer f.Close() // opened for reading only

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
