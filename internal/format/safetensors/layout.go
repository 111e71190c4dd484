package safetensors

import (
	"encoding/binary"
	"io"
)

// Entry says where a tensor is in a file.
type Entry struct {
	Name   string `json:"name"`
	DType  DType  `json:"dtype"`
	Shape  []int  `json:"shape"`
	Offset int64  `json:"offset"` // from the beginning of the file
	Size   int64  `json:"size"`   // bytes
}

// ReadLayout reads the header of a file of a known size, and returns its tensors in the order of their
// data. Errors are those of Read.
func ReadLayout(f io.ReaderAt, size int64) ([]Entry, map[string]string, error) {
	r := io.NewSectionReader(f, 0, size)
	infos, metadata, err := readHeader(r)
	if err != nil {
		return nil, nil, err
	}
	start, _ := r.Seek(0, io.SeekCurrent) // cannot fail
	entries, end := make([]Entry, len(infos)), int64(0)
	for i, in := range infos {
		entries[i], end = Entry{in.name, in.dtype, in.shape, start + in.begin, in.end - in.begin}, in.end
	}
	if end != size-start {
		return nil, nil, malformed("its tensors have %d bytes, but %d follow the header", end, size-start)
	}
	return entries, metadata, nil
}

// Check returns an error that wraps ErrFormat unless type, shape and size agree.
func (e Entry) Check() error { return info{e.Name, e.DType, e.Shape, 0, e.Size}.check() }

// Widen appends elements of type F16 or BF16 to dst, as the bytes of F32.
func Widen(dst, elements []byte, from DType) []byte {
	var t Tensor
	info{dtype: from}.append(&t, elements)
	dst, _ = binary.Append(dst, binary.LittleEndian, t.F32) // a slice of float32 always encodes
	return dst
}
