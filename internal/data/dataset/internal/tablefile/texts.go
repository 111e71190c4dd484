package tablefile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// List returns the files that make up a table, and a warning if it leaves out text files that have no class.
func List(ctx context.Context, dir datafile.Dir, s File, o *Options) ([]inventory.TableFile, []Note, error) {
	if !o.TextFiles || dir.Copied != "" {
		list, err := dir.TableFiles(ctx, s.Field, s.Name)
		return list, nil, err
	}

	list, classless, err := inventory.Texts(ctx, dir.Inventory(), s.Name, !o.Unlabeled)
	if len(classless) == 0 {
		return list, nil, datafile.Placed(s.Field, s.Name, err)
	}
	message := fmt.Sprintf("left out %s without a class, such as %s", wording.Plural(len(classless), "file"), classless[0])
	return list, []Note{{File: s.Name, kind: "classless", Message: message}}, nil
}

// openTextFile opens a text file as a part of a table that has one row and one column. The file bypasses the parse
// cache, because there is nothing to parse. It is read only when its row is requested, so that a file which cannot be
// read is an error of that row, and does not stop a prediction.
func (f *files) openTextFile(into *file, name string, notes *[]Note) error {
	err := into.Close()
	source, done := &datafile.File{Field: f.Field, Name: name}, false
	next := func() ([]string, int, error) {
		if done {
			return nil, 0, io.EOF
		}
		done = true
		text, err := f.readText(name)
		if bad, ok := errors.AsType[*datafile.Error](err); ok {
			err = source.LineErrorf(max(bad.Line, 1), "%s", bad.Msg)
		}
		return []string{text}, 0, err
	}

	rows := &derivedRows{next: next, format: textfile.Format{Separator: ','}}
	*into = file{stream: stream{Source: source, Reader: rows, ctx: f.ctx, typed: true},
		Options: f.options, isTraining: f.Training, notes: notes, names: []string{inventory.TextColumn}, whole: true}
	into.makeTypedColumns(nil)
	return err
}

// readText returns the text of a file, without the traces of the editor that saved it: its encoding, its line ends and
// the white space around it.
func (f *files) readText(name string) (string, error) {
	src, err := f.dir.Open(f.Field, name)
	if err != nil {
		return "", err
	}
	defer src.Close()

	// The files of one folder often differ in their encoding, so the job's setting applies only where detection fails.
	decoded, err := src.Text(f.ctx, f.options.Encoding, false)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(decoded, textfile.MaxRow+1))
	switch {
	case err != nil:
		return "", src.Unreadable(err)
	case len(text) > textfile.MaxRow:
		return "", src.Errorf("the file is larger than %d MiB, which is too long for one record; shorten it, or split it into several files", textfile.MaxRow>>20)
	case !utf8.Valid(text):
		return "", datafile.NotText(src, text, 1)
	}
	return string(bytes.TrimSpace(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")))), nil
}
