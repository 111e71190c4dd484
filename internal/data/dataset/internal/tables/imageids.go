package tables

import (
	"fmt"
	"path"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// probedColumns limits how many identifier columns are checked for matching image files, to bound the file lookups for
// a wide table.
const probedColumns = 8

// WarnOfImageIDs warns about identifier columns whose values are the names of image files without the extension. Review
// and ReviewColumns skip the columns that have such a warning.
func WarnOfImageIDs(given *CSV, e *core.Env, train core.Split, t *profile.Table) {
	candidates := slices.DeleteFunc(candidatesOf(given, t), func(c *candidate) bool { return c.Name == "" })
	r := newImageReader(e, train)
	if r == nil || len(candidates) == 0 || slices.ContainsFunc(t.Columns, func(c profile.Column) bool { return c.Type == core.ColImage }) {
		return
	}
	var related, others []string
	for _, folder := range append([]string{"."}, r.listSubfolders()...) {
		switch {
		case sharedWords(folder, r.table) > 0:
			related = slices.Insert(related, 0, folder)
		case folder == "." || sharedWords(folder, "image img photo train") > 0 && path.Dir(folder) == ".":
			related = append(related, folder)
		default:
			others = append(others, folder)
		}
	}
	for _, c := range candidates[:min(len(candidates), probedColumns)] {
		folders := related
		// Search unrelated folders only for longer ids, because any folder may contain a file such as 1.png.
		if slices.ContainsFunc(c.Examples, func(e profile.Count) bool { return len(e.Value) > 3 }) {
			folders = slices.Concat(related, others)
		}
		if file := r.imageOfIDs(folders, c.Examples); file != "" {
			t.Warnings = append(t.Warnings, profile.Warning{Column: c.Name, Kind: finding.Suspect,
				Message: fmt.Sprintf("the column is not read as images, because its values lack the file extension; write them like %q, or use %s",
					file, remedy.Column(c.Name, "ignore"))})
		}
	}
}

// imageOfIDs looks for an image file named after each id, and returns the path of the first one found. It returns "" if
// more than one id has no image.
func (r *imageReader) imageOfIDs(folders []string, ids []profile.Count) (first string) {
	absent := 0
	for _, id := range ids {
		if file := r.imageOfID(folders, id.Value); file == "" {
			absent++
			if absent > 1 {
				return ""
			}
		} else if first == "" {
			first = file
		}
	}
	return first
}

// imageOfID returns the path of an image in one of the folders whose name is id plus a common image extension. It
// returns "" if there is none.
func (r *imageReader) imageOfID(folders []string, id string) string {
	for _, folder := range folders {
		for _, extension := range filekind.ImageSuffixes() {
			if r.isFile(r.resolveIn(folder, id+extension)) {
				return path.Join(folder, id+extension)
			}
		}
	}
	return ""
}
