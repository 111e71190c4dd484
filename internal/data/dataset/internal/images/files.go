package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// These are the versions of the rules for reading image files. With FirstDecoder, only files that end in .jpg, .jpeg or
// .png are images, hidden files are included, and pixels are used as they are stored. NewestDecoder also normalizes
// class names to Unicode NFC. A job gets that version only if its class names need it.
const (
	FirstDecoder   = 1
	defaultDecoder = 2
	NewestDecoder  = 3
)

// File is one image of a folder or archive.
type File struct {
	inventory.File
	// number is the image's index among all images of the folder, before the settings "skip", "take" and "fraction"
	// select some of them.
	number int64
	class  string

	// The remaining fields apply to an image in an archive or a Parquet file. Such an image is read by calling the
	// function content instead of Open. It can be read only once, and only until the next file is visited.
	content func() ([]byte, error)
	label   string
	part    string // the containing file; empty if the split is a single archive of class folders
	record  int64  // the index among the images of the containing file
}

// place returns a name that identifies the image within its split, for use in messages and in Record.File.
func (f File) place() string {
	if f.Name == "" {
		return fmt.Sprintf("%s#%d", f.part, f.record)
	}
	if f.part == "" {
		return f.Name
	}
	return f.part + "/" + f.Name
}

// files calls f for each image of a split. The images of a folder are visited in the order of their names, and those of
// archives or Parquet files in their stored order.
func (o *Images) files(ctx context.Context, e *core.Env, s core.Split, f func(File) error) error {
	belongs, err := o.sample(ctx, e, s)
	if err != nil {
		return err
	}
	if s.Seen != nil {
		s.Seen.Skipped, s.Seen.Pictures = nil, nil // Discard the statistics of an earlier pass.
		clear(core.NotesOf(s.Seen).Bits[:])
		core.NotesOf(s.Seen).Levels = imagefile.Levels{}
	}
	return o.allFiles(ctx, e, s, func(file File) error {
		if !belongs(file) {
			return nil
		}
		return f(file)
	})
}

// allFiles calls f for every image in a split's files, including those that the settings "skip" and "take" or a
// held-out fraction would leave out. Files that are not used as data are counted in the split's summary.
func (o *Images) allFiles(ctx context.Context, e *core.Env, s core.Split, f func(File) error) error {
	l, err := list(ctx, e, s)
	if err != nil {
		return err
	}
	isMask, err := o.maskFilter(ctx, e, s)
	if err != nil {
		return err
	}
	is := rules{first: o.Decoder == FirstDecoder && !s.Unlabelled}
	under, byLabel := s.Files.Under, false
	depth := 0
	if l != nil {
		under, byLabel = l.Under, l.byLabel
		depth = l.nesting.depth
	}

	ignored := func(name string) bool {
		rest, ok := NameUnder(name, under)
		hidden := ok && is.hidden(rest)
		if hidden {
			skipImage(s.Seen, "hidden", name)
		}
		return hidden
	}
	var number, unlabeled int64
	// visit determines the class of one file and passes the file to f, or else records why it is skipped.
	visit := func(file File, m member) error {
		rest, ok := NameUnder(file.Name, under)
		folder, inFolder := folderAt(rest, depth)
		_, class := path.Split(folder)
		switch {
		case !ok && !s.Unlabelled:
			return nil
		case !m.isImage && filekind.Is(file.Name, filekind.Tar|filekind.Zip|filekind.Archive):
			skipImage(s.Seen, skipArchive, file.place())
			return nil
		case !m.isImage:
			skipImage(s.Seen, "not in an image format", file.place())
			return nil
		case s.Unlabelled:
		case isMask(file):
			skipImage(s.Seen, "masks", file.place())
			return nil
		case o.SkipUnlabeled && (byLabel && m.isUnlabeled() || !byLabel && inventory.IsNoLabel(class)):
			skipImage(s.Seen, skipUnlabeled, file.place())
			unlabeled++
			return nil
		case byLabel && m.label == "":
			return file.bad(s, nil, "the image has no class: %s", cmp.Or(m.flaw, "the archive has no .cls or .json file of that name; add one"))
		case byLabel:
			class = m.label
		case !inFolder:
			skipImage(s.Seen, SkipOutsideClass, file.place())
			return nil
		}
		if o.Decoder >= NewestDecoder {
			class = unicode15.NFC.String(class)
		}
		file.number, file.class = number, class
		number++
		return f(file)
	}

	if l == nil {
		err = walkLoose(ctx, e, s, ignored, func(file inventory.File) error { return visit(File{File: file}, member{isImage: is.isImage(file)}) })
	} else {
		for _, name := range l.Unread {
			skipImage(s.Seen, skipArchive, name)
		}
		err = l.walk(ctx, e, s, func(file File, m member) error {
			if ignored(m.name) {
				return nil
			}
			if is.first && m.name != "" {
				m.isImage = is.isImage(file.File)
			}
			return visit(file, m)
		})
	}

	if err == nil && number == 0 && unlabeled > 0 {
		return &core.Error{Path: s.Path, File: s.Files.Path, Msg: "no image has a class, because every label is missing or -1; remove this split from the job", Err: errNoLabels}
	}
	return err
}

// HasParts implements dataset.HasImageParts.
func HasParts(ctx context.Context, e *core.Env, s core.Split) (bool, error) {
	set, err := findParts(ctx, e, s)
	return len(set.Names) > 0 || filekind.Is(s.Files.Path, filekind.Parquet), err
}

// Count implements dataset.CountImages.
func Count(ctx context.Context, given *Images, e *core.Env, s core.Split) (n int, err error) {
	given = cmp.Or(given, new(Images))
	err = (&Images{SkipUnlabeled: given.SkipUnlabeled, Masks: given.Masks}).allFiles(ctx, e, s, func(File) error {
		n++
		return nil
	})
	return n, err
}

// NameUnder returns name relative to folder. ok is false if the file is not inside that folder.
func NameUnder(name, folder string) (rest string, ok bool) {
	name, folder = path.Clean(name), path.Clean(folder)
	if folder != "." {
		if name, ok = strings.CutPrefix(name, folder+"/"); !ok {
			return "", false
		}
	}
	return name, !strings.HasPrefix(name, "../")
}

// rules decides which files count as images. If the field first is true, it applies the oldest version of these rules
// (FirstDecoder) instead of the current one.
type rules struct{ first bool }

// hidden reports whether a file is hidden or is inside a hidden folder, such as the metadata that an operating system
// creates.
func (r rules) hidden(name string) bool {
	if r.first {
		return strings.HasPrefix(path.Base(name), "._")
	}
	return filekind.IsHidden(name)
}

// isImage reports whether a file is an image, by its name or by its content.
func (r rules) isImage(file inventory.File) bool {
	if r.first {
		return filekind.IsImageOfFirstDecoder(file.Name)
	}
	return file.IsImage()
}

// noFiles returns the error for a split without images. If there are images elsewhere under the split's path, the
// message mentions the first one.
func (o *Images) noFiles(ctx context.Context, e *core.Env, s core.Split) error {
	msg := "no images were found in class folders"
	if s.Files.Under != "" {
		msg += fmt.Sprintf(" under %q", s.Files.Under)
	}
	msg += "; put the images into one subfolder per class, such as cats/1.jpg"
	if s.Files.Skip > 0 || s.Files.Take > 0 {
		msg += ", and check that skip and take in " + s.Path + " leave some images"
	} else if s.Files.Under == "" {
		msg += ". If this folder is itself one class, give its parent folder"
	}

	everywhere := s
	everywhere.Files.Under, everywhere.Unlabelled = "", true
	err := o.allFiles(ctx, e, everywhere, func(f File) error {
		msg += ". The first image found anywhere in this path is " + f.place()
		if f.part != "" && !strings.Contains(f.Name, "/") {
			msg = "the images have no classes: " + f.place() + " is not in a class folder, and has no .cls or .json file of the same name as in WebDataset; " +
				"if each archive is one class, unpack it into a folder that is named after the class"
		}
		return io.EOF // Stop after the first image.
	})
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return &core.Error{Path: s.Path, File: s.Files.Path, Msg: msg}
}

// walkLoose visits the files of a split that is not an archive. That is either a single image, or a folder whose files
// are visited in the order of their paths. It skips the names for which ignored returns true.
func walkLoose(ctx context.Context, e *core.Env, s core.Split, ignored func(name string) bool, visit func(inventory.File) error) error {
	if !e.IsFolder(s.Files.Path) {
		return visit(namedFile(e, s))
	}
	return e.Walk(ctx, s.Folder(), ignored, visit)
}

// namedFile returns the split's path as a single file.
func namedFile(e *core.Env, s core.Split) inventory.File {
	return inventory.File{Name: s.Files.Path, Open: func() (io.ReadCloser, error) { return e.Scope.Open(e.Resolve(s.Files.Path)) }}
}

// namesImage reports whether the split's path is an existing image file.
func namesImage(e *core.Env, s core.Split) bool {
	info, err := e.Scope.Stat(e.Resolve(s.Files.Path))
	return err == nil && info.Mode().IsRegular() && namedFile(e, s).IsImage()
}

// sample returns a function that reports whether an image belongs to split s. Skip and take are applied first. Of the
// remaining images, a held-out split gets its fraction, and the training split gets the rest.
func (o *Images) sample(ctx context.Context, e *core.Env, s core.Split) (func(File) bool, error) {
	p := s.Part
	if s.Holdout == nil && (o.Decoder == FirstDecoder || p.Skip+p.Take == 0 && p.Fraction+p.Validation.Fraction == 0) {
		return func(f File) bool { return p.Keep(f.number) }, nil
	}
	// The selection depends on the classes, so list the classes of all images first. This extra pass must not count
	// towards the summary.
	s.Seen = nil
	var classes []string // the class of every image
	err := o.allFiles(ctx, e, s, func(f File) error {
		classes = append(classes, f.class)
		return nil
	})
	if err != nil {
		return nil, err
	}
	chosen := partition.SampleStratified(classes, p.Skip, p.Take)
	addChosen := func(add func(number int64, class string)) {
		for i, class := range classes {
			if chosen[i] {
				add(int64(i), class)
			}
		}
	}
	s, err = s.Assigned(func(plan *partition.Plan, _ core.Split) error {
		plan.Key = partition.ByClass
		addChosen(plan.Add)
		if plan.Content == nil {
			return nil
		}
		return o.hashFiles(ctx, e, s, chosen, plan.Content)
	})
	p = s.Part
	if s.Holdout == nil {
		draws := partition.Stratifier{Part: p, Stratify: p.Stratify}
		addChosen(draws.Add)
		p.Thresholds, p.Validation.Thresholds = draws.Thresholds()
	}
	p.Skip, p.Take = 0, 0
	return func(f File) bool {
		return f.number < int64(len(chosen)) && chosen[f.number] && p.KeepOf(f.number, f.class)
	}, err
}

// errBroken is the cause of the error for an image file whose content cannot be decoded.
var errBroken = errors.New("broken image")

// leftOut counts the broken images that are skipped in a split, and checks that there are not too many.
type leftOut struct {
	maxFraction float64 // the largest fraction of the images that may be skipped
	broken      int64
	first       *core.Error
	seen        *core.Part // the split's summary, in which each skipped image is counted
}

// add handles a record that has an error. It returns nil to skip a broken image, if the job allows that. Otherwise it
// returns the error.
func (l *leftOut) add(r *core.Record) error {
	if !errors.Is(r.Err, errBroken) {
		return r.Err
	}
	if l.first == nil {
		l.first = r.Err
	}
	skipImage(l.seen, SkipBroken, r.File)
	l.broken++
	if l.maxFraction == 0 {
		return l.first
	}
	return nil
}

// check returns an error if too many images were skipped. read is the number of images that were decoded successfully.
func (l *leftOut) check(read int64) error {
	all := read + l.broken
	if l.broken == 0 || float64(l.broken) <= l.maxFraction*float64(all) {
		return nil
	}
	return (*datafile.Error)(l.first).Append("; %d of %d images cannot be read, which exceeds the fraction of %v that data.broken allows", l.broken, all, l.maxFraction)
}

// explain adds advice to the error about a split's first broken image. If several images are in an unsupported format,
// it also reports how many.
func (o *Images) explain(ctx context.Context, e *core.Env, s core.Split, first *datafile.Error) error {
	advice := "; to skip unreadable images, set the largest fraction that may be skipped, as in " + remedy.Set("data.broken", 0.01)
	// The image is in an archive or a Parquet file. Counting would mean reading all of them again, so skip it.
	if first.HasRecord {
		return first.Append("%s", advice)
	}

	var all, unreadable int
	err := o.files(ctx, e, s, func(f File) error {
		all++
		if !imagefile.Readable(f.Head()) {
			unreadable++
		}
		return nil
	})
	if err != nil {
		return err
	}
	if unreadable > 1 {
		first = first.Append("; %d of %d images are not in a format that lockstep reads", unreadable, all)
	}
	return first.Append("%s", advice)
}
