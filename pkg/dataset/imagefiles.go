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
)

// The versions of the rules by which files become pictures. By the first, only files named
// .jpg, .jpeg and .png are pictures, hidden ones too, and pixels are taken as they are stored.
const (
	firstDecoder  = 1
	newestDecoder = 2
)

// imageFile is one picture of a folder or archive.
type imageFile struct {
	entry
	number int64 // among the pictures under the folder, before skip, take and fraction
	class  string
}

// files calls f with the pictures of a split: in the order of their names in a folder, in the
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
			s.seen.skip("hidden", name)
		}
		return hidden
	}
	var number int64
	return e.walk(ctx, s, ignored, func(file entry) error {
		rest, ok := nameUnder(file.name, s.files.Under)
		class, _, inFolder := strings.Cut(rest, "/")
		switch {
		case !ok && !s.unlabelled:
			return nil
		case !is.picture(file):
			s.seen.skip("no pictures", file.name)
			return nil
		case !inFolder && !s.unlabelled:
			s.seen.skip(outsideClass, file.name)
			return nil
		}
		number++
		return f(imageFile{entry: file, number: number - 1, class: class})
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

// rules say what counts as a picture: those of the first decoder or of the newest.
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

// picture reports whether a file is a picture, by its name or by its content.
func (r rules) picture(file entry) bool {
	if r.first {
		return slices.Contains([]string{".jpg", ".jpeg", ".png"}, strings.ToLower(path.Ext(file.name)))
	}
	return imagefile.IsName(file.name) || imagefile.KindOf(file.head()) != ""
}

// noFiles says that a split has no pictures, and where some are.
func (o *Images) noFiles(ctx context.Context, e *env, s split) error {
	msg := fmt.Sprintf("has no picture in a folder of a class under %q; check path, under, skip and take", s.files.Under)
	everywhere := s
	everywhere.files.Under, everywhere.unlabelled = "", true
	err := o.allFiles(ctx, e, everywhere, func(f imageFile) error {
		msg += "; its first picture is " + f.name
		return io.EOF // enough
	})
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return &Error{Path: s.path, File: s.files.Path, Msg: msg}
}
