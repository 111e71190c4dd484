package tables

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file finds the subfolder that contains a column's images when the table lists only file names. The subfolder is
// chosen separately for each table, from the first few file names in it. train.csv and test.csv may therefore use the
// same names for different files. An upload of the dataset contains only the files that were found, so the same
// subfolder is chosen again on the receiving side.

const (
	probedNames   = 10
	probedRows    = 10_000
	maxSubfolders = 1000
	pathRemedy    = "write the paths relative to the folder of the table"
)

// imageColumns returns the names of the input columns of type image.
func imageColumns(o *CSV) []string {
	return slices.DeleteFunc(inputColumns(o), func(name string) bool { return ColumnType(o, name) != core.ColImage })
}

// locateImages returns an image reader that has searched for the subfolder with each column's images. It returns nil if
// the table may not refer to local files. The last argument lists the columns that the table must have. Errors in the
// table are ignored here, because the next pass reports them.
func (s csvSource) locateImages(ctx context.Context, columns []string, wanted []shard.Column) *imageReader {
	r := newImageReader(s.env, s.Split)
	if r == nil {
		return nil
	}
	s.Split, r.subfolders = s.Whole(), map[string][]string{}
	for _, column := range columns {
		if names := s.firstNames(ctx, column, wanted); len(names) > 0 && r.count(".", names) == 0 {
			r.subfolders[column] = r.choose(column, names)
		}
	}
	return r
}

// firstNames returns the first few distinct image paths in a column. It returns nothing if the column contains embedded
// images rather than paths.
func (s csvSource) firstNames(ctx context.Context, column string, wanted []shard.Column) (names []string) {
	rows, err := s.rows(ctx, "reading", wanted)
	if err != nil {
		return nil
	}
	defer rows.Close()
	at, found := rows.Index()[column]
	for i := 0; found && rows.Columns[at].Feature == "" && i < probedRows && len(names) < probedNames; i++ {
		if err := rows.Next(); tablefile.RowError(err) != nil {
			continue
		} else if err != nil || strings.HasPrefix(rows.Field(at), DataURL) {
			break
		}
		if name := rows.Field(at); !rows.Missing(at, name) && !strings.Contains(name, "://") && !slices.Contains(names, name) {
			names = append(names, strings.Clone(name))
		}
	}
	return names
}

// count returns how many of the names exist as files in the given subfolder.
func (r *imageReader) count(subfolder string, names []string) (n int) {
	for _, name := range names {
		if r.isFile(r.resolveIn(subfolder, name)) {
			n++
		}
	}
	return n
}

// choose returns the subfolders that most likely contain a column's image files, given a sample of their names. It
// prefers a subfolder that is named after the table, even if some files are missing there. Any other subfolder must
// contain at least 80% of the files.
func (r *imageReader) choose(column string, names []string) (best []string) {
	var top []int
	for _, folder := range r.listSubfolders() {
		n, own := r.count(folder, names), sharedWords(folder, r.table)
		if n == 0 || 5*n < 4*len(names) && sharedWords(path.Base(folder), r.table) == 0 {
			continue
		}
		switch score := []int{own, sharedWords(folder, column), sharedWords(folder, "image img")}; slices.Compare(score, top) {
		case 1:
			best, top = []string{folder}, score
		case 0:
			best = append(best, folder)
		}
	}
	return best
}

// sharedWords counts the words in name that also occur in the folder's path, ignoring case and a plural "s".
func sharedWords(folder, name string) (n int) {
	split := func(s string) []string {
		return strings.FieldsFunc(unicode15.ToLower(s), func(r rune) bool { return !unicode15.IsLetter(r) && !unicode15.IsDigit(r) })
	}
	for _, word := range split(name) {
		if slices.ContainsFunc(split(folder), func(w string) bool { return strings.TrimSuffix(w, "s") == strings.TrimSuffix(word, "s") }) {
			n++
		}
	}
	return n
}

// listSubfolders returns the folders up to two levels below the folder that contains the table.
func (r *imageReader) listSubfolders() (all []string) {
	files, done, err := r.dir.Scope.Folder(r.resolveIn(".", "."))
	if err != nil {
		return nil
	}
	defer func() { _ = done() }() // Ignore the error, because the folder was only read.
	list := func(parent string) {
		entries, _ := fs.ReadDir(files, parent) // Ignore the error: an unreadable folder cannot supply images anyway.
		for _, e := range entries {
			mayBeFolder := e.IsDir() || e.Type() == fs.ModeSymlink && !filekind.Is(e.Name(), filekind.Image)
			if mayBeFolder && !strings.HasPrefix(e.Name(), ".") && len(all) < maxSubfolders {
				all = append(all, path.Join(parent, e.Name()))
			}
		}
	}
	list(".")
	for _, folder := range slices.Clone(all) {
		if info, err := fs.Stat(files, folder); err == nil && info.IsDir() && len(all) < maxSubfolders {
			list(folder)
		}
	}
	return all
}

// notFound returns the part of an error message that explains why an image of the given column was not found, and how
// to fix that.
func (r *imageReader) notFound(column string) string {
	switch folders := r.subfolders[column]; len(folders) {
	case 0:
		return "is not a file; image paths must be relative to the table's folder, or all be relative to the same subfolder of it"
	case 1:
		return fmt.Sprintf("is not a file in %s, where the column's first images were found; add it, or %s", folders[0], pathRemedy)
	default:
		return fmt.Sprintf("may be in several folders (%s); name the table after the right folder, or %s", wording.ClipList(folders), pathRemedy)
	}
}

// warnOfFolder warns if a table other than the training file reads its images from a folder named like "train". The
// files there may be different images that merely have the same names.
func (c *RowEncoder) warnOfFolder(col *csvColumn) {
	if c.images == nil || c.Rows.IsTrainingFile() {
		return
	}
	if f := c.images.subfolders[col.Name]; len(f) == 1 && sharedWords(f[0], "train training") > 0 && sharedWords(f[0], c.images.table) == 0 {
		c.warnRow(col, "its images are read from the folder %s; if those are different images with the same names, %s", f[0], pathRemedy)
	}
}

// findImages looks for inferred columns that hold the names of image files in a subfolder, and changes their type to
// image. If some of a column's files do not exist, it adds a warning instead.
func (s csvSource) findImages(ctx context.Context, t *profile.Table) error {
	found := map[string]string{}
	for at, c := range t.Columns {
		names := slices.DeleteFunc(slices.Clone(c.Examples), func(e profile.Count) bool { return !filekind.Is(e.Value, filekind.Image) })
		if c.Type == core.ColImage || c.Name == "" || len(names) < 2 || 10*len(names) < 9*len(c.Examples) || s.opts.Columns[c.Name] != "" ||
			IsTarget(s.opts, c.Name) || len(s.opts.Inputs) > 0 && len(s.opts.Inputs[InputOfColumn(s.opts, c.Name)]) != 1 || !s.opts.rules().ReviewsColumns() {
			continue
		}
		switch r := s.locateImages(ctx, []string{c.Name}, NamedColumns(s.opts)); {
		case r == nil:
		// Using the column as an input would drop the rows without an image, and so change the split.
		case len(r.subfolders[c.Name]) == 1 && s.opts.Missing == "drop" && c.Missing > 0:
			t.Warnings = append(t.Warnings, profile.Warning{Column: c.Name,
				Message: fmt.Sprintf("the column is not read as images, because rows without an image would be dropped; use %s to read it", remedy.Column(c.Name, "image"))})
		case len(r.subfolders[c.Name]) == 1:
			if name, err := s.firstAbsent(ctx, t, at, r); err != nil {
				return err
			} else if name != "" {
				t.Warnings = append(t.Warnings, r.notRead(c.Name, name))
			} else {
				found[c.Name] = core.ColImage
			}
		case c.Type != core.ColCategory || c.HighCardinality:
			t.Warnings = append(t.Warnings, r.notRead(c.Name, names[0].Value))
		}
	}
	return s.retype(ctx, t, found, "names of image files in a subfolder")
}

// notRead returns a warning that a column is not read as images, because the image file with the given name was not
// found.
func (r *imageReader) notRead(column, name string) profile.Warning {
	return profile.Warning{Column: column, Message: fmt.Sprintf("the column is not read as images: %q %s", wording.Clip(name), r.notFound(column))}
}

// firstAbsent scans a whole column and returns the first image name whose file does not exist, or "" if all exist.
// Checking only the first few names is not enough, because a table that is sorted by class may use a different folder
// for each class.
func (s csvSource) firstAbsent(ctx context.Context, t *profile.Table, at int, r *imageReader) (absent string, err error) {
	s.Split = s.Whole()
	err = s.scan(ctx, t, func(rows *tablefile.Rows) bool {
		if name := rows.Field(at); !rows.Missing(at, name) && !strings.HasPrefix(name, DataURL) && !r.isFile(r.resolve(t.Columns[at].Name, name)) {
			absent = strings.Clone(name)
		}
		return absent == ""
	})
	return absent, err
}
