package arrays

import (
	"archive/zip"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/format/npy"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

const (
	// maxElements is the maximum number of elements in one record of an array.
	maxElements = 1 << 27
	// maxRatio is the highest compression ratio that deflate can reach.
	maxRatio = 1032
	// bfloat is the value of npy.Header.Kind that this package uses for bfloat16, which NumPy lacks.
	bfloat = 'B'
)

// array describes one array in a NumPy or safetensors file. Its first axis indexes the records.
type array struct {
	npy.Header
	name string
	file *datafile.File
	// data gives access to the array's elements. If the array is in an .npz file, they are read from the zip member in
	// the field entry instead.
	data  *io.SectionReader
	entry *zip.File
	// err is the reason why the array cannot be read, or nil. It is reported only if the job uses the array.
	err error

	records int64
	shape   []int // the shape of one record
	count   int   // the number of elements in one record
}

// archive holds the named arrays of one dataset split, such as the training set.
type archive struct {
	at     *datafile.File // the location to report in errors, which may be a folder
	arrays map[string]*array
	lone   *array // the unnamed array, if the split is a single .npy file
	files  []*datafile.File
}

// isIgnored reports whether an entry of a folder should be skipped. Only .npy files that are directly in the folder and
// not hidden are read.
func isIgnored(name string) bool {
	return !strings.HasSuffix(name, filekind.Array.Extension()) || filekind.IsHidden(name) || strings.Contains(name, "/")
}

// open reads the headers of all arrays of one dataset split. The caller must close the returned archive.
func open(ctx context.Context, e *core.Env, s core.Split) (*archive, error) {
	a := &archive{at: &datafile.File{Field: s.Path, Name: s.Files.Path}, arrays: map[string]*array{}}
	var err error
	if e.IsFolder(s.Files.Path) {
		err = a.addFolder(ctx, e, s)
	} else {
		err = a.addFile(ctx, e, s.Files.Path, "")
	}
	if err == nil && len(a.arrays) == 0 && a.lone == nil {
		err = a.at.Errorf("no arrays were found; use a safetensors or .npz file, or a folder of NAME.npy files")
	}
	if err != nil {
		return nil, errors.Join(cmp.Or(ctx.Err(), err), a.close())
	}
	return a, nil
}

func (a *archive) close() (err error) {
	for _, f := range a.files {
		err = errors.Join(err, f.Close())
	}
	return err
}

func (a *archive) addFolder(ctx context.Context, e *core.Env, s core.Split) error {
	return e.Walk(ctx, s.Folder(), isIgnored, func(f inventory.File) error {
		return a.addFile(ctx, e, path.Join(s.Files.Path, f.Name), strings.TrimSuffix(f.Name, filekind.Array.Extension()))
	})
}

// addFile adds the arrays in a file to the archive. For a .npy file in a folder, name is the name of its array.
// Otherwise name is empty.
func (a *archive) addFile(ctx context.Context, e *core.Env, file, name string) error {
	f, err := e.Open(a.at.Field, file)
	if err != nil {
		return err
	}
	a.files = append(a.files, f)
	r, size, err := f.ReaderAt(ctx)
	if err != nil {
		return err
	}
	switch head := f.Head(); {
	case name != "":
		a.arrays[name] = npyArray(f, name, r, size)
	case f.Is(filekind.Array):
		a.lone = npyArray(f, "", r, size)
	// A safetensors header begins with '{' at offset 8. In a zip file that byte is the compression method, so the two
	// cannot be confused.
	case len(head) > 8 && head[8] == '{':
		return a.addSafetensors(f, r, size)
	case strings.HasPrefix(head, "PK"):
		return a.addZip(f, r, size)
	default:
		return f.Errorf("is not a safetensors, .npz or .npy file; save the arrays with safetensors or numpy.savez")
	}
	return nil
}

func npyArray(f *datafile.File, name string, r io.ReaderAt, size int64) *array {
	x := &array{name: name, file: f}
	if x.Header, x.err = npy.ReadHeader(io.NewSectionReader(r, 0, size)); x.err == nil {
		x.data, x.err = io.NewSectionReader(r, x.Bytes, size-x.Bytes), x.measure(size-x.Bytes)
	}
	return x
}

func (a *archive) addZip(f *datafile.File, r io.ReaderAt, size int64) error {
	z, err := zip.NewReader(r, size)
	if err != nil {
		return f.Errorf("the .npz file is incomplete or damaged (%v); copy it again", err)
	}
	for _, entry := range z.File {
		name, ok := strings.CutSuffix(entry.Name, filekind.Array.Extension())
		switch {
		case strings.HasSuffix(entry.Name, "/data.pkl"):
			return f.Errorf("the file was written by torch.save, which is not supported for data; save the tensors with safetensors.torch.save_file")
		case !ok || name == "":
			continue
		case a.arrays[name] != nil:
			return f.Errorf("the file has the array %q twice; save it again", name)
		}
		x := &array{name: name, file: f, entry: entry}
		a.arrays[name], x.err = x, x.readEntryHeader(size)
	}
	return nil
}

// readEntryHeader reads and checks the header of an array in a zip file. size is the size of the whole zip file.
func (x *array) readEntryHeader(size int64) error {
	if x.entry.UncompressedSize64/maxRatio > uint64(size) {
		return errors.New("declares more data than its file can hold, so the file is damaged; copy the file again")
	}
	r, err := x.entry.Open()
	if err != nil {
		return fmt.Errorf("cannot be unpacked (%w); save it again with numpy.savez", err)
	}
	defer r.Close() // Ignore the error: the entry was only read.
	if x.Header, err = npy.ReadHeader(r); err != nil {
		return err
	}
	return x.measure(int64(x.entry.UncompressedSize64) - x.Bytes)
}

// tensorTypes maps the supported safetensors dtypes to their NumPy kind and element size.
var tensorTypes = map[safetensors.DType]npy.Header{
	"BOOL": {Kind: 'b', Size: 1}, "BF16": {Kind: bfloat, Size: 2},
	"F16": {Kind: 'f', Size: 2}, "F32": {Kind: 'f', Size: 4}, "F64": {Kind: 'f', Size: 8},
	"I8": {Kind: 'i', Size: 1}, "I16": {Kind: 'i', Size: 2}, "I32": {Kind: 'i', Size: 4}, "I64": {Kind: 'i', Size: 8},
	"U8": {Kind: 'u', Size: 1}, "U16": {Kind: 'u', Size: 2}, "U32": {Kind: 'u', Size: 4}, "U64": {Kind: 'u', Size: 8},
}

func (a *archive) addSafetensors(f *datafile.File, r io.ReaderAt, size int64) error {
	entries, _, err := safetensors.ReadLayout(r, size)
	if errors.Is(err, safetensors.ErrFormat) {
		return f.Errorf("is %v; copy it again", err)
	} else if err != nil {
		return f.Unreadable(err)
	}
	for _, t := range entries {
		x := tensorArray(f, t)
		x.data = io.NewSectionReader(r, t.Offset, t.Size)
		a.arrays[t.Name] = x
	}
	return nil
}

// tensorArray returns an array with the dtype and the shape of a safetensors entry. It does not set the array's data.
func tensorArray(f *datafile.File, t safetensors.Entry) *array {
	x := &array{Header: tensorTypes[t.DType], name: t.Name, file: f}
	for _, n := range t.Shape {
		x.Shape = append(x.Shape, int64(n))
	}
	if x.Size == 0 {
		x.err = fmt.Errorf("has the dtype %.40q, which is not supported; convert it to float32", t.DType)
	} else {
		x.err = x.measure(t.Size)
	}
	return x
}

// measure sets the number of records and their shape from the array's header. It returns an error if the shape is
// invalid, or if it does not match the given size of the array's data.
func (x *array) measure(bytes int64) error {
	if len(x.Shape) == 0 {
		return errors.New("is a single number, but it must have one entry per record; repeat the number for each record")
	}
	x.records, x.count = x.Shape[0], 1
	for _, n := range x.Shape[1:] {
		if n <= 0 {
			return fmt.Errorf("has the shape %s, so its records are empty; every axis must have a length of at least 1", x.shapeText())
		}
		if n > maxElements/int64(x.count) {
			return fmt.Errorf("has the shape %s, so each record is over the limit of %d numbers; "+
				"check that the first axis has one entry per record", x.shapeText(), maxElements)
		}
		x.shape, x.count = append(x.shape, int(n)), x.count*int(n)
	}
	if x.records == 0 || x.records > math.MaxInt32 {
		return fmt.Errorf("has %d records; expected 1 to %d", x.records, math.MaxInt32)
	}
	if want := x.records * x.stride(); want != bytes {
		return fmt.Errorf("has the shape %s, which needs %d bytes, but it has %d, so the file is damaged; copy the file again", x.shapeText(), want, bytes)
	}
	return nil
}

// stride returns the size of one record in bytes.
func (x *array) stride() int64 { return int64(x.count) * int64(x.Size) }

func (x *array) shapeText() string {
	dims := make([]int, len(x.Shape))
	for i, n := range x.Shape {
		dims[i] = int(n)
	}
	return wording.Shape(dims)
}

// String returns a description of the array for error messages.
func (x *array) String() string {
	if x.name == "" {
		return "the array"
	}
	return fmt.Sprintf("array %q", wording.Clip(x.name))
}
