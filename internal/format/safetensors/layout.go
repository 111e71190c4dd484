package safetensors

import (
	"encoding/binary"
	"io"
)

// Entry describes a tensor and its location in a file.
type Entry struct {
	Name   string `json:"name"`
	DType  DType  `json:"dtype"`
	Shape  []int  `json:"shape"`
	Offset int64  `json:"offset"` // in bytes from the start of the file
	Size   int64  `json:"size"`   // in bytes
}

// ReadLayout reads the header of a file of the given size. It returns the location of each tensor, in file order, and
// the metadata. It reports errors in the same way as Read.
func ReadLayout(f io.ReaderAt, size int64) ([]Entry, map[string]string, error) {
	r := io.NewSectionReader(f, 0, size)
	infos, metadata, err := readHeader(r)
	if err != nil {
		return nil, nil, err
	}
	start, _ := r.Seek(0, io.SeekCurrent) // Ignore the error: asking a SectionReader for its position cannot fail.
	entries, end := make([]Entry, len(infos)), int64(0)
	for i, in := range infos {
		entries[i], end = Entry{in.name, in.dtype, in.shape, start + in.begin, in.end - in.begin}, in.end
	}
	if end != size-start {
		return nil, nil, malformed("its tensors have %d bytes, but %d follow the header", end, size-start)
	}
	return entries, metadata, nil
}

// Check verifies that the entry's size matches its type and shape. Otherwise it returns an error that wraps ErrFormat.
func (e Entry) Check() error { return info{e.Name, e.DType, e.Shape, 0, e.Size}.check() }

// Widen converts raw F16 or BF16 elements to float32, and appends their little-endian bytes to dst.
func Widen(dst, elements []byte, from DType) []byte {
	var t Tensor
	info{dtype: from}.append(&t, elements)
	dst, _ = binary.Append(dst, binary.LittleEndian, t.F32) // Ignore the error: a float32 slice can always be encoded.
	return dst
}
