package images

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
)

// isParquet reports whether a file is in Parquet format, by its name or its content. A tar archive
// begins with an arbitrary file name that could look like Parquet's magic bytes, but File.Is tells
// the two apart.
func isParquet(src *datafile.File) bool {
	return filekind.Is(src.Name, filekind.Parquet) || src.Is(filekind.Parquet)
}

func openRows(ctx context.Context, src *datafile.File) (*parquetfile.Images, error) {
	file, size, err := src.ReaderAt(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := parquetfile.OpenImages(file, size)
	if err != nil {
		return nil, cmp.Or[error](ctx.Err(), src.Errorf("%v", err))
	}
	if rows.Rows > max(size, 1<<20) {
		return nil, src.Errorf("the file is damaged: it declares %d images, but has only %d bytes; copy or write it again", rows.Rows, size)
	}
	return rows, nil
}

// listRows returns one member for each row of a Parquet file. It does not read the images.
func listRows(ctx context.Context, src *datafile.File, labeled bool) (members []member, err error) {
	rows, err := openRows(ctx, src)
	if err != nil {
		return nil, err
	}

	flaw := "its label is missing or -1; leave out this split, remove the row, or use " + remedy.Set("data.skip_unlabeled", true)
	for i := range rows.Rows {
		m := member{index: int(i), isImage: true, flaw: flaw}
		if labeled {
			if m.label, err = rows.NextClass(); err != nil {
				return nil, cmp.Or[error](ctx.Err(), src.RecordErrorf(i, "%v", err))
			}
		}
		members = append(members, m)
	}
	return members, nil
}

func seekRows(ctx context.Context, src *datafile.File) (seekFunc, error) {
	rows, err := openRows(ctx, src)
	next := 0
	return func(m member) (file []byte, err error) {
		for ; next <= m.index && err == nil; next++ {
			file, err = rows.NextFile()
		}
		if err == nil && len(file) == 0 {
			err = errors.New("the row contains no image data; if the file holds image paths instead, read it as a table, with the label column as the target")
		}
		return bytes.Clone(file), err
	}, err
}
