package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/source"
)

// The versions of the rules by which files become images. By the first, only files named
// .jpg, .jpeg and .png are images, hidden ones too, and pixels are taken as they are stored.
const (
	firstDecoder  = 1
	newestDecoder = 2
)

// imageFile is one image of a folder or archive.
type imageFile struct {
	source.Entry
	number int64 // among the images under the folder, before skip, take and fraction
	class  string
}

// files calls f with the images of a split: in the order of their names in a folder, in the
// order of the archive otherwise.
func (o *Images) files(ctx context.Context, e *env, s split, f func(imageFile) error) error {
	belongs, err := o.sample(ctx, e, s)
	if err != nil {
		return err
	}
	if s.seen != nil {
		s.seen.Skipped, s.seen.Pictures = nil, nil // of an earlier pass
	}
	return o.allFiles(ctx, e, s, func(file imageFile) error {
		if !belongs(file) {
			return nil
		}
		return f(file)
	})
}

// allFiles is files without regard to skip, take and fractions. It notes which files are no
// data.
func (o *Images) allFiles(ctx context.Context, e *env, s split, f func(imageFile) error) error {
	is := rules{first: o.Decoder == firstDecoder && !s.unlabelled}
	ignored := func(name string) bool {
		rest, ok := nameUnder(name, s.files.Under)
		hidden := ok && is.hidden(rest)
		if hidden {
			skipImage(s.seen, "hidden", name)
		}
		return hidden
	}
	var number int64
	return walkImages(ctx, e, s, ignored, func(file source.Entry) error {
		rest, ok := nameUnder(file.Name, s.files.Under)
		class, _, inFolder := strings.Cut(rest, "/")
		switch {
		case !ok && !s.unlabelled:
			return nil
		case !is.isImage(file):
			skipImage(s.seen, "no images", file.Name)
			return nil
		case !inFolder && !s.unlabelled:
			skipImage(s.seen, outsideClass, file.Name)
			return nil
		}
		number++
		return f(imageFile{Entry: file, number: number - 1, class: class})
	})
}

// nameUnder returns the name of a file within a folder.
func nameUnder(name, folder string) (rest string, ok bool) {
	name, folder = path.Clean(name), path.Clean(folder)
	if folder != "." {
		if name, ok = strings.CutPrefix(name, folder+"/"); !ok {
			return "", false
		}
	}
	return name, !strings.HasPrefix(name, "../")
}

// rules say what counts as an image: those of the first decoder or of the newest.
type rules struct{ first bool }

// hidden reports whether a file is, or lies in, something that programs keep for themselves:
// .git, .ipynb_checkpoints, thumbnails, what a Mac adds to an archive.
func (r rules) hidden(name string) bool {
	if r.first {
		return strings.HasPrefix(path.Base(name), "._")
	}
	return slices.ContainsFunc(strings.Split(name, "/"), func(part string) bool {
		switch part {
		case "__MACOSX", "@eaDir", "#recycle", "$RECYCLE.BIN", "Thumbs.db":
			return true
		}
		return strings.HasPrefix(part, ".") && part != "."
	})
}

// isImage reports whether a file is an image, by its name or by its content.
func (r rules) isImage(file source.Entry) bool {
	if r.first {
		return slices.Contains([]string{".jpg", ".jpeg", ".png"}, strings.ToLower(path.Ext(file.Name)))
	}
	return imagefile.IsName(file.Name) || imagefile.KindOf(file.Head()) != ""
}

// noFiles says that a split has no images, and where some are.
func (o *Images) noFiles(ctx context.Context, e *env, s split) error {
	msg := fmt.Sprintf("has no image in a folder of a class under %q; check path, under, skip and take", s.files.Under)
	everywhere := s
	everywhere.files.Under, everywhere.unlabelled = "", true
	err := o.allFiles(ctx, e, everywhere, func(f imageFile) error {
		msg += "; its first image is " + f.Name
		return io.EOF // enough
	})
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return &Error{Path: s.path, File: s.files.Path, Msg: msg}
}

// walkImages visits the files of a split: those of a folder in the order of their paths, those of
// an archive in its order, or one image. It passes over names that are ignored.
func walkImages(ctx context.Context, e *env, s split, ignored func(name string) bool, visit func(source.Entry) error) error {
	full := e.Resolve(s.files.Path)
	info, err := e.Scope.Stat(full)
	if err == nil && info.IsDir() {
		folder, done, err := e.Scope.Folder(full)
		if err != nil {
			return err
		}
		return errors.Join(source.WalkFolder(ctx, s.folder(), folder, ignored, visit), done())
	}
	src, err := e.Open(s.path, s.files.Path) // says what is wrong with it
	if err != nil {
		return err
	}
	expected := "a folder of classes, or a .tar or .tar.gz of it"
	if s.unlabelled {
		expected = "an image, or a folder, .tar or .tar.gz of images"
		one := source.Entry{Name: s.files.Path, Open: func() (io.ReadCloser, error) { return e.Scope.Open(full) }}
		if imagefile.IsName(one.Name) || imagefile.KindOf(one.Head()) != "" {
			return errors.Join(visit(one), src.Close())
		}
	}
	return errors.Join(src.WalkTar(ctx, expected, func(file source.Entry) error {
		if ignored(file.Name) {
			return nil
		}
		return visit(file)
	}), src.Close())
}

// sample returns which images belong to a split: those that skip and take leave, without
// those that fractions set aside, or these alone.
func (o *Images) sample(ctx context.Context, e *env, s split) (func(imageFile) bool, error) {
	p := s.part
	if s.holdout == nil && (o.Decoder == firstDecoder || p.Skip+p.Take == 0 && p.Fraction+p.Validation.Fraction == 0) {
		return func(f imageFile) bool { return p.Keep(f.number) }, nil
	}
	s.seen = nil
	var classes []string // of all images
	err := o.allFiles(ctx, e, s, func(f imageFile) error {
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
	s, err = s.assigned(func(plan *partition.Plan, _ split) error {
		plan.Key = partition.ByClass
		addChosen(plan.Add)
		return nil
	})
	if p = s.part; s.holdout == nil {
		draws := partition.Stratifier{Part: p, Stratify: p.Stratify}
		addChosen(draws.Add)
		p.Thresholds, p.Validation.Thresholds = draws.Thresholds()
	}
	p.Skip, p.Take = 0, 0
	return func(f imageFile) bool {
		return f.number < int64(len(chosen)) && chosen[f.number] && p.KeepOf(f.number, f.class)
	}, err
}

// errBroken is of an image that cannot be read because of what is in its file.
var errBroken = errors.New("broken image")

// leftOut counts the broken images of a split, and decides whether there are too many.
type leftOut struct {
	share  float64 // of all images that may be left out
	broken int64
	first  *Error
	seen   *Part // gets a note of each
}

// add leaves a broken image out, unless none may be. Any other error is returned.
func (l *leftOut) add(r *Record) error {
	if !errors.Is(r.Err, errBroken) {
		return r.Err
	}
	if l.first == nil {
		l.first = r.Err
	}
	skipImage(l.seen, brokenImage, r.File)
	if l.broken++; l.share == 0 {
		return l.first
	}
	return nil
}

// check returns an error if too many were left out, given how many were read.
func (l *leftOut) check(read int64) error {
	all := read + l.broken
	if l.broken == 0 || float64(l.broken) <= l.share*float64(all) {
		return nil
	}
	return (*source.Error)(l.first).Append("; %d of %d images cannot be read, more than the fraction %v of data.broken", l.broken, all, l.share)
}

// explain completes the error of a split with a broken image: there may be more of its kind.
func (o *Images) explain(ctx context.Context, e *env, s split, first *source.Error) error {
	var all, unreadable int
	err := o.files(ctx, e, s, func(f imageFile) error {
		if all++; !imagefile.Readable(f.Head()) {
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
	return first.Append("; data.broken leaves out a fraction of such images")
}

// ignoredFiles returns a function that reports whether a file or folder is passed over. o may be nil.
func ignoredFiles(o *Images, under string) func(name string) bool {
	is := rules{first: o != nil && o.Decoder == firstDecoder}
	return func(name string) bool {
		rest, ok := nameUnder(name, under)
		return ok && is.hidden(rest)
	}
}
