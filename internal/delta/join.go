package delta

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// File is an open model: a self-contained file, or a delta with its base.
type File struct {
	io.Reader
	io.ReaderAt
	// Delta is nil for a self-contained file.
	Delta *Delta

	size  int64
	files []*os.File // the model or delta, then the base
}

// A Finder opens a file of a base. It must have verified the content, unless the caller verifies the model.
type Finder func(Base) (*os.File, error)

// Open opens the model or delta at a path. It looks for a base as JoinAt does.
func Open(path string) (*File, error) {
	f, err := atomicfile.Open(path)
	if err != nil {
		return nil, err
	}
	return JoinAt(f, nil, path)
}

// JoinAt is Join for the file at a path. It looks for the base as Search does, and for stand-ins for a missing Result.
func JoinAt(f *os.File, scope *pathscope.Scope, path string) (*File, error) {
	return join(f, func(d *Delta) ([]*os.File, error) { return d.openBase(Search(scope, path), standIns(scope, path)) })
}

// Join returns the model that a file holds, or of which it is the delta. It takes over f, also after an error.
func Join(f *os.File, find Finder) (*File, error) {
	return join(f, func(d *Delta) ([]*os.File, error) { return d.openBase(find, nil) })
}

func join(f *os.File, openBase func(*Delta) ([]*os.File, error)) (_ *File, err error) {
	m := &File{Reader: f, ReaderAt: f, files: []*os.File{f}}
	defer func() {
		if err != nil {
			_ = m.Close() // read only: nothing can be lost
			err = &fs.PathError{Op: "open", Path: f.Name(), Err: err}
		}
	}()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if m.size = info.Size(); !info.Mode().IsRegular() { // a pipe can be read only once
		return m, nil
	}
	if m.Delta, err = Read(f, m.size); err != nil {
		return nil, err
	}
	if m.Delta == nil {
		return m, nil
	}
	base, err := openBase(m.Delta)
	if m.files = append(m.files, base...); err != nil {
		return nil, err
	}
	whole := m.Delta.join(m.files)
	m.Reader, m.ReaderAt, m.size = whole, whole, whole.Size()
	return m, nil
}

// openBase opens the files of the base, and makes Base and the tensors refer to those that it has found. others
// may be nil. The caller must close the files, also after an error.
func (d *Delta) openBase(find Finder, others func(Base) iter.Seq[*os.File]) (files []*os.File, _ error) {
	var base []Base
	byFile := map[int][]*shared{}
	for i, t := range d.tensors {
		byFile[t.File] = append(byFile[t.File], &d.tensors[i])
	}
	for i, b := range d.Base {
		left := byFile[i]
		f, err := find(b)
		if err == nil {
			for _, t := range left {
				t.File = len(files)
			}
			files, base = append(files, f), append(base, b)
			continue
		}
		if !b.Result || others == nil {
			return files, d.listBase(err)
		}
		for f := range others(b) {
			before := len(left)
			if left = (source{f}).supply(left, len(files)); len(left) == before {
				_ = f.Close() // read only: nothing can be lost
				continue
			}
			name := filepath.Base(filepath.Dir(f.Name())) + "/" + filepath.Base(f.Name())
			if files, base = append(files, f), append(base, Base{Name: name}); len(left) == 0 {
				break
			}
		}
		if len(left) > 0 {
			return files, fmt.Errorf("%w. Other files with its frozen weights will do, such as the published model, but none has %s", d.listBase(err), left[0].Name)
		}
	}
	d.Base = base
	return files, nil
}

// Name returns the path of the model or delta.
func (f *File) Name() string { return f.files[0].Name() }

// Size returns the length of the self-contained file.
func (f *File) Size() int64 { return f.size }

// Verify returns ErrDamaged if f is a delta, and its model should have another hex SHA-256.
func (f *File) Verify(sum string) error {
	if f.Delta != nil && f.Delta.Model.SHA256 != sum {
		return ErrDamaged
	}
	return nil
}

// Close closes all files.
func (f *File) Close() (err error) {
	for _, file := range f.files {
		err = errors.Join(err, file.Close())
	}
	return err
}

// join returns the model, given the delta and then its base.
func (d *Delta) join(files []*os.File) *io.SectionReader {
	c := concatenation{{bytes.NewReader(d.header), 0, int64(len(d.header))}}
	for _, t := range d.tensors {
		if at := c[len(c)-1].end; t.Size > 0 {
			c = append(c, segment{t.reader(files[1+t.File]), at, at + t.inModel().Size})
		}
	}
	return io.NewSectionReader(c, 0, d.Model.Size)
}

// reader returns the bytes that the model has for the tensor.
func (t shared) reader(f io.ReaderAt) io.ReaderAt {
	r := io.NewSectionReader(f, t.Offset, t.Size)
	if t.Widened {
		return widened{r, t.DType}
	}
	return r
}

// segment is the bytes [begin, end) of a concatenation.
type segment struct {
	io.ReaderAt
	begin, end int64
}

// concatenation has no gaps. Reads must lie within it.
type concatenation []segment

func (c concatenation) ReadAt(p []byte, offset int64) (n int, err error) {
	i, _ := slices.BinarySearchFunc(c, offset, func(s segment, offset int64) int {
		if s.end <= offset {
			return -1
		}
		return 1
	})
	for ; n < len(p); i++ {
		at := offset + int64(n)
		part := p[n:][:min(int64(len(p)-n), c[i].end-at)]
		got, err := c[i].ReadAt(part, at-c[i].begin)
		if n += got; got < len(part) {
			if errors.Is(err, io.EOF) {
				err = safetensors.ErrChanged
			}
			return n, err
		}
	}
	return n, nil
}

// widened reads elements of 16 bits as F32.
type widened struct {
	elements io.ReaderAt
	from     safetensors.DType
}

func (w widened) ReadAt(p []byte, offset int64) (int, error) {
	first, end := offset/4, (offset+int64(len(p))+3)/4
	elements := make([]byte, 2*(end-first))
	if n, err := w.elements.ReadAt(elements, 2*first); n < len(elements) {
		return 0, err
	}
	return copy(p, safetensors.Widen(nil, elements, w.from)[offset%4:]), nil
}
