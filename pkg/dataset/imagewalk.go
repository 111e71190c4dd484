package dataset

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// entry is a file of a folder or archive. It can be read until the next one is visited.
type entry struct {
	name string // within the folder or archive
	open func() (io.ReadCloser, error)
}

// head returns how the file begins, or nothing if it cannot be read.
func (f entry) head() []byte {
	r, err := f.open()
	if err != nil {
		return nil
	}
	defer r.Close()
	if b, ok := r.(*tarEntry); ok {
		head, _ := b.Peek(imagefile.HeadBytes) // of a short file, what there is
		return head
	}
	head := make([]byte, imagefile.HeadBytes)
	n, _ := io.ReadFull(r, head)
	return head[:n]
}

// walk visits the files of a split: those of a folder in the order of their paths, those of
// an archive in its order, or one picture. It passes over names that are ignored.
func (e *env) walk(ctx context.Context, s split, ignored func(name string) bool, visit func(entry) error) error {
	full := e.find(s.files.Path)
	info, err := e.scope.Stat(full)
	if err == nil && info.IsDir() {
		folder, done, err := e.scope.Folder(full)
		if err != nil {
			return err
		}
		return errors.Join(walkFolder(ctx, s, folder, ignored, visit), done())
	}
	src, err := e.open(s.path, s.files.Path) // says what is wrong with it
	if err != nil {
		return err
	}
	expected := "a folder of classes, or a .tar or .tar.gz of it"
	if s.unlabelled {
		expected = "a picture, or a folder, .tar or .tar.gz of pictures"
		one := entry{s.files.Path, func() (io.ReadCloser, error) { return e.scope.Open(full) }}
		if imagefile.IsName(one.name) || imagefile.KindOf(one.head()) != "" {
			return errors.Join(visit(one), src.Close())
		}
	}
	return errors.Join(src.walkTar(ctx, expected, func(file entry) error {
		if ignored(file.name) {
			return nil
		}
		return visit(file)
	}), src.Close())
}

// walkFolder visits the files of a folder in the order of their paths.
func walkFolder(ctx context.Context, s split, root fs.FS, ignored func(string) bool, visit func(entry) error) error {
	var names []string
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case meets(name, s.files.Under) && !ignored(name):
		case d.IsDir():
			return fs.SkipDir
		default:
			return nil
		}
		regular, err := isFile(root, name, d)
		if regular {
			names = append(names, name)
		}
		return errors.Join(err, ctx.Err())
	})
	if err != nil {
		return &Error{Path: s.path, File: s.files.Path, Msg: "cannot be read: " + err.Error(), Err: err}
	}
	slices.Sort(names)
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := visit(entry{name, func() (io.ReadCloser, error) { return root.Open(name) }}); err != nil {
			return err
		}
	}
	return nil
}

// meets reports whether name is on the way to under, or below it.
func meets(name, under string) bool {
	under = path.Clean(under)
	return name == "." || under == "." || strings.HasPrefix(name+"/", under+"/") || strings.HasPrefix(under+"/", name+"/")
}

// isFile reports whether an entry of a folder is a file or a link to one. A link to a
// folder is refused: it may lead back to where it is.
func isFile(root fs.FS, name string, d fs.DirEntry) (bool, error) {
	if d.Type() != fs.ModeSymlink {
		return d.Type().IsRegular(), nil
	}
	to, err := fs.Stat(root, name)
	if err != nil {
		return false, err
	}
	if to.IsDir() {
		return false, fmt.Errorf("%s is a link to a folder; put the folder itself there, or remove it", name)
	}
	return to.Mode().IsRegular(), nil
}

// tarEntry reads one file of an archive. It is opened as often as one likes until it is read.
type tarEntry struct{ *bufio.Reader }

// Close does nothing: the archive stays open.
func (tarEntry) Close() error { return nil }

// errLink is of a link in an archive, which has no picture of its own there.
var errLink = errors.New("is a link; pack it with tar --dereference --hard-dereference")

// walkTar visits the files of an archive. What is expected it says of no archive.
func (s *source) walkTar(ctx context.Context, expected string, visit func(entry) error) error {
	r, err := s.reader(ctx)
	if err != nil {
		return err
	}
	archive := tar.NewReader(r)
	content := &tarEntry{bufio.NewReader(nil)}
	for n := 0; ; n++ {
		h, err := archive.Next()
		switch {
		case err == io.EOF:
			return nil
		case n == 0 && (errors.Is(err, tar.ErrHeader) || !s.packed && errors.Is(err, io.ErrUnexpectedEOF)):
			return s.bad("is no tar archive and no folder; give %s", expected)
		case err != nil:
			return s.unreadable(err)
		}
		content.Reset(archive)
		open := func() (io.ReadCloser, error) { return content, nil }
		switch h.Typeflag {
		case tar.TypeReg:
		case tar.TypeLink, tar.TypeSymlink:
			open = func() (io.ReadCloser, error) { return nil, errLink }
		default:
			continue
		}
		if err := visit(entry{path.Clean(h.Name), open}); err != nil {
			return err
		}
	}
}
