package torchfile

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sort"
	"sync"
	"unicode/utf8"
)

// maxGrowth limits the total size of the tensors, as a multiple of the file's size. The tensors can legitimately be
// larger than the file, because tied weights share one storage.
const maxGrowth = 16

// view is a virtual safetensors file that reads its tensor data from a PyTorch file.
type view struct {
	file    io.ReaderAt
	header  []byte
	entries []entry // entries lists the tensors in the order of their data in the virtual file.

	mu sync.Mutex
	// These fields cache the non-contiguous tensor that is being read: its entry, and a copy of its elements in
	// row-major order.
	latest   *entry
	gathered []byte
}

// entry describes one tensor of the virtual safetensors file.
type entry struct {
	*tensor
	begin, end int64  // begin and end are the tensor's byte range in the virtual file, counted from the end of the header.
	from       extent // from is the byte range in the PyTorch file that spans all of the tensor's elements.
	contiguous bool
}

func newView(file io.ReaderAt, size int64, root any, stored map[string]extent) (*io.SectionReader, error) {
	d, ok := root.(*dict)
	if !ok {
		return nil, errNoTensors
	}
	v, values, header := &view{file: file}, d.byName(), map[string]any{}
	end, budget := int64(0), maxGrowth*size+1<<20
	for _, name := range slices.Sorted(maps.Keys(values)) {
		t, ok := values[name].(*tensor)
		if !ok {
			continue
		}
		e, ok := place(t, stored[t.key], end)
		if !ok || name == "" || name == "__metadata__" || !utf8.ValidString(name) {
			return nil, damaged(fmt.Sprintf("the tensor %q does not fit its storage, or has an invalid name", name))
		}
		budget -= max(e.end-e.begin, e.from.size) + 64
		if budget < 0 {
			return nil, malformed("its tensors repeat the data of the file more than %d times; %s", maxGrowth, resave)
		}
		header[name] = map[string]any{"dtype": t.dtype, "shape": t.shape, "data_offsets": [2]int64{e.begin, e.end}}
		v.entries, end = append(v.entries, e), e.end
	}
	if len(header) == 0 {
		return nil, errNoTensors
	}
	text, err := json.Marshal(header)
	v.header = append(binary.LittleEndian.AppendUint64(nil, uint64(len(text))), text...)
	return io.NewSectionReader(v, 0, int64(len(v.header))+end), err
}

// place builds the entry for a tensor, given the offset at which its data starts in the virtual safetensors file. ok is
// false if the tensor does not lie within its storage.
func place(t *tensor, storage extent, begin int64) (e entry, ok bool) {
	e = entry{tensor: t, contiguous: true}
	// Count the tensor's elements, and the storage elements that lie between its first and its last.
	elements, span := int64(1), int64(1)
	for axis, n := range slices.Backward(t.shape) {
		if n <= 1 {
			continue
		}
		stride := t.strides[axis]
		if n > maxElements/elements || stride > maxElements/n {
			return e, false
		}
		e.contiguous = e.contiguous && stride == elements
		elements, span = elements*n, span+(n-1)*stride
	}
	if slices.Contains(t.shape, 0) {
		elements, span = 0, 0
	}
	e.begin, e.end, e.from = begin, begin+elements*t.size, extent{storage.at + t.offset*t.size, span * t.size}
	return e, storage.size == t.count*t.size && (span == 0 || t.offset+span <= t.count)
}

// ReadAt implements io.ReaderAt. The requested range must lie within the virtual file.
func (v *view) ReadAt(p []byte, at int64) (n int, err error) {
	if at < int64(len(v.header)) {
		n = copy(p, v.header[at:])
	}
	for n < len(p) {
		next := at + int64(n-len(v.header))
		e := &v.entries[sort.Search(len(v.entries), func(i int) bool { return v.entries[i].end > next })]
		part := p[n:][:min(int64(len(p)-n), e.end-next)]
		if e.contiguous {
			err = v.readFile(part, e.from.at+next-e.begin)
		} else {
			err = v.readStrided(part, e, next-e.begin)
		}
		if err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

func (v *view) readFile(p []byte, at int64) error {
	n, err := v.file.ReadAt(p, at)
	if n == len(p) {
		return nil
	} else if errors.Is(err, io.EOF) {
		return damaged("it has become shorter")
	}
	return err
}

func (v *view) readStrided(p []byte, e *entry, at int64) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.latest != e {
		from := make([]byte, e.from.size)
		if err := v.readFile(from, e.from.at); err != nil {
			return err
		}
		v.latest, v.gathered = e, e.gather(make([]byte, 0, e.end-e.begin), from, 0)
	}
	if n := copy(p, v.gathered[at:]); at+int64(n) == e.end-e.begin {
		v.latest, v.gathered = nil, nil
	}
	return nil
}

// gather recursively appends the elements of a strided tensor in row-major order, covering the given axis and all later
// axes.
func (t *tensor) gather(to, from []byte, axis int) []byte {
	if axis == len(t.shape) {
		return append(to, from[:t.size]...)
	}
	for i := range t.shape[axis] {
		to = t.gather(to, from[i*t.strides[axis]*t.size:], axis+1)
	}
	return to
}
