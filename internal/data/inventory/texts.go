package inventory

import (
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// A folder of text files is read as a table with a row for each file. TextColumn holds the content of the file, and
// LabelColumn the name of its class folder.
const (
	TextColumn  = "text"
	LabelColumn = "label"
)

// noClass matches the name of a folder that holds unlabeled texts beside the class folders, as in the IMDb reviews.
var noClass = regexp.MustCompile(`(?i)^(unsup|unsupervised|unlabell?ed)$`)

// partitioned matches a path with a Hive-style folder such as year=2024, which holds a part of a table. A class such as
// >=4 does not match.
var partitioned = unicode15.CompileOnce(`[\pL\pN]=`)

// isText reports whether a file may hold plain text, judging by its name. Unknown extensions count, because collections
// of mails have names such as 49960 or 00001.7c53336b.
func isText(name string) bool {
	kind := filekind.Of(filekind.Uncompressed(name))
	return kind.Class == 0 || kind.Is(filekind.Text|filekind.Document) && kind.Advice == ""
}

// isClutter reports whether a file among text files is not data, such as a README or an editor's backup.
func isClutter(name string) bool {
	base := path.Base(name)
	return isHidden(name) || isReadme(base) || strings.HasSuffix(base, "~") || base == "desktop.ini" || filekind.Is(base, filekind.Job|filekind.Model)
}

// Texts is like [Tables] for a job that reads each text file as one row. If the rows must be labeled, it leaves out the
// files that are not in a class folder, and returns their names separately. If the path refers to a table instead of
// text files, the result is that of Tables.
func Texts(ctx context.Context, r Root, name string, labeled bool) (files []TableFile, classless []string, err error) {
	top, pattern := r.Scope.Glob(r.Dir, name)
	if !r.IsFolder(top) {
		return []TableFile{{Name: name, IsText: !labeled && isText(name)}}, nil, nil
	}
	folder, done, err := r.Scope.Folder(r.Scope.Path(r.Dir, top))
	if err != nil {
		return nil, nil, err
	}
	names, err := List(ctx, folder, ".", func(name string) bool { return isHidden(name) || !mayMatch(pattern, name) })
	if err = errors.Join(err, done()); err != nil {
		return nil, nil, err
	}

	names = filter(names, func(name string) bool { return Matches(pattern, name) && !isClutter(name) })
	texts := filter(names, isText)
	if len(texts) <= len(filter(names, func(name string) bool { return isTable(name) && !isText(name) })) {
		files, err = Tables(ctx, r, name)
		return files, nil, err
	}

	slices.SortStableFunc(texts, compareNatural)
	for _, text := range texts {
		class, _, inFolder := strings.Cut(text, "/")
		file := TableFile{Name: path.Join(pathscope.ToSlash(top), text), IsText: true}
		switch {
		case !labeled:
		case inFolder && !noClass.MatchString(class):
			file.Keys, file.Values = []string{LabelColumn}, []string{unicode15.NFC.String(class)}
		default:
			classless = append(classless, file.Name)
			continue
		}
		files = append(files, file)
	}
	if len(files) == 0 {
		return nil, nil, errors.New("has no subfolders of text files, so its texts have no classes; move each text into a subfolder that is named after its class")
	}
	return files, classless, nil
}

// textTree describes the text files in the subfolders of a Folder.
type textTree struct {
	// Folder has the text files in place of images, so that the same rules find their classes and splits.
	Folder
	count  int    // the number of these files
	others int    // the number of data files of other types, anywhere in the folder
	other  string // the first of those
}

func (t *textTree) add(name string) {
	switch dir := path.Dir(name); {
	case isClutter(name), noClass.MatchString(path.Base(dir)):
	case !isText(name), partitioned().MatchString(dir):
		if t.others == 0 {
			t.other = name
		}
		t.others++
	case dir != ".":
		t.count++
		t.addImage(name)
	}
}

// HasTextClasses reports whether there are text files in several subfolders, which may be classes.
func (f *Folder) HasTextClasses() bool {
	l, ok := f.texts.classFolders()
	if !ok || len(l.Splits) > 1 {
		return ok
	}
	// Taking the subfolders for classes would train on the held-out files that a Hugging Face README declares.
	_, declared := f.splitsOf(f.tables)
	return !declared
}

// classFolders finds the splits of a folder that has a subfolder of text files for each class. It returns false if the
// folder holds something else, such as a table beside a few notes, or the splits of a text corpus.
func (t *textTree) classFolders() (Layout, bool) {
	const minTextsPerClass, minTextsPerOther = 2, 5
	subfolders := t.unwrapped(nil).classes()
	if len(subfolders) < 2 || t.count < minTextsPerClass*len(subfolders) || t.count < minTextsPerOther*t.others {
		return Layout{}, false
	}

	l := t.Images()
	if l.doubt != "" || l.Ambiguous != "" && MostlySplits(subfolders) {
		return Layout{}, false
	}
	if l.Doubtful != "" {
		l.Ambiguous = "has class folders in " + l.Doubtful + ", and other texts beside it; name the folder that holds only the classes"
	}
	if t.others > 0 {
		l.notes = append(l.notes, finding.Finding{Kind: finding.LeftOut,
			Problem: fmt.Sprintf("left out the files that are not plain text, such as %s (%d in all)", t.other, t.others)})
	}
	return l, true
}
