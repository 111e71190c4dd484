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

// File is an open model file. On disk the model is either self-contained, or a delta that takes its frozen weights from
// base files. Reading a File always yields the self-contained form.
type File struct {
	io.Reader
	io.ReaderAt
	// Delta describes the delta file. It is nil if the model is self-contained.
	Delta *Delta
	// Metadata holds the metadata of the file on disk. It is nil if that file is malformed, or is a pipe.
	Metadata map[string]string

	size  int64
	files []*os.File // files holds the model or delta file, followed by any base files.
}

// A Finder opens one of the base files that a delta refers to. It must verify the file's content, unless the caller
// verifies the checksum of the whole model.
type Finder func(Base) (*os.File, error)

// Open opens the model at path. If the file is a delta, Open searches for its base files as [JoinAt] does.
func Open(path string) (*File, error) {
	f, err := atomicfile.Open(path)
	if err != nil {
		return nil, err
	}
	return JoinAt(f, nil, path)
}

// JoinAt is like [Join], but uses [Search] to locate the base files, which hold the delta's frozen weights. The path
// argument is the location of the delta. If a missing base file is itself a trained model, JoinAt also accepts other
// files that contain the same tensors.
func JoinAt(f *os.File, scope *pathscope.Scope, path string) (*File, error) {
	return join(f, func(d *Delta) ([]*os.File, error) { return d.openBase(Search(scope, path), standIns(scope, path)) })
}

// Join returns the model stored in an open file. If the file is a delta, Join opens its base files with find. Join
// takes ownership of the file, and closes it after an error.
func Join(f *os.File, find Finder) (*File, error) {
	return join(f, func(d *Delta) ([]*os.File, error) { return d.openBase(find, nil) })
}

func join(f *os.File, openBase func(*Delta) ([]*os.File, error)) (_ *File, err error) {
	m := &File{Reader: f, ReaderAt: f, files: []*os.File{f}}
	defer func() {
		if err != nil {
			_ = m.Close() // Ignore the error: the files were only read.
			err = &fs.PathError{Op: "open", Path: f.Name(), Err: err}
		}
	}()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	m.size = info.Size()
	if !info.Mode().IsRegular() { // A pipe can be read only once, so do not inspect its header.
		return m, nil
	}
	// Ignore the error: if the file is malformed, the code that loads it as a model reports that.
	own, metadata, _ := safetensors.ReadLayout(f, m.size)
	m.Metadata = metadata
	if m.Delta, err = deltaOf(own, metadata); err != nil {
		return nil, err
	}
	if m.Delta == nil {
		return m, nil
	}
	base, err := openBase(m.Delta)
	m.files = append(m.files, base...)
	if err != nil {
		return nil, err
	}
	whole := m.Delta.join(m.files)
	m.Reader, m.ReaderAt, m.size = whole, whole, whole.Size()
	return m, nil
}

// openBase opens the delta's base files, and updates d.Base and d.tensors to refer to the files that it found. The
// caller must close the returned files, even after an error.
//
// A missing base file that is itself a trained model can be replaced by other files with the same tensors. The optional
// callback others yields the candidates for that.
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
			left = (source{f}).supply(left, len(files))
			if len(left) == before {
				_ = f.Close() // Ignore the error: the file was only read.
				continue
			}
			name := filepath.Base(filepath.Dir(f.Name())) + "/" + filepath.Base(f.Name())
			files, base = append(files, f), append(base, Base{Name: name})
			if len(left) == 0 {
				break
			}
		}
		if len(left) > 0 {
			return files, fmt.Errorf("%w. lockstep also looked for the same frozen weights in other files, such as the published model, "+
				"but did not find the tensor %s", d.listBase(err), left[0].Name)
		}
	}
	d.Base = base
	return files, nil
}

// Name returns the path of the model or delta.
func (f *File) Name() string { return f.files[0].Name() }

// Size returns the size of the model in its self-contained form, in bytes.
func (f *File) Size() int64 { return f.size }

// Verify compares the hex SHA-256 that the caller expects the model to have with the one recorded in the delta's
// manifest. It returns ErrDamaged if they differ. It does not read the tensors, and always succeeds for a
// self-contained file.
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

// join returns a reader of the self-contained model. files must hold the delta file, followed by its base files.
func (d *Delta) join(files []*os.File) *io.SectionReader {
	c := concatenation{{bytes.NewReader(d.header), 0, int64(len(d.header))}}
	for _, t := range d.tensors {
		if at := c[len(c)-1].end; t.Size > 0 {
			c = append(c, segment{t.reader(files[1+t.File]), at, at + t.inModel().Size})
		}
	}
	return io.NewSectionReader(c, 0, d.Model.Size)
}

// reader returns a reader of the tensor's bytes in the given file, converted to F32 if the model stores the tensor that
// way.
func (t shared) reader(f io.ReaderAt) io.ReaderAt {
	r := io.NewSectionReader(f, t.Offset, t.Size)
	if t.Widened {
		return widened{r, t.DType}
	}
	return r
}

// segment is one piece of a file that is assembled from several readers. It supplies the bytes [begin, end) of that
// file.
type segment struct {
	io.ReaderAt
	begin, end int64
}

// concatenation presents contiguous segments as a single io.ReaderAt. Reads must not extend past its end.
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
		n += got
		if got < len(part) {
			if errors.Is(err, io.EOF) {
				err = safetensors.ErrChanged
			}
			return n, err
		}
	}
	return n, nil
}

// widened is a reader that converts F16 or BF16 elements to F32.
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
