package safetensors

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"unicode/utf8"
)

const metadataKey = "__metadata__"

// Write writes a complete safetensors file. It validates the tensors before it writes anything, and returns an error if
// they are inconsistent or if writing fails.
func Write(w io.Writer, tensors []Tensor, metadata map[string]string) error {
	header, sorted, err := Header(tensors, metadata)
	if err != nil {
		return err
	}
	if _, err := w.Write(header); err != nil {
		return err
	}
	for _, t := range sorted {
		if err := WriteData(w, t); err != nil {
			return err
		}
	}
	return nil
}

// Header validates the tensors and returns the file's header. It also returns the tensors in file order. To complete
// the file, call WriteData for each of them in that order.
func Header(tensors []Tensor, metadata map[string]string) ([]byte, []Tensor, error) {
	for _, t := range tensors {
		if err := t.check(); err != nil {
			return nil, nil, err
		}
		if !utf8.ValidString(t.Name) {
			return nil, nil, fmt.Errorf("tensor name %q is not UTF-8", t.Name)
		}
	}
	if name := duplicate(tensors); name != "" {
		return nil, nil, fmt.Errorf("two tensors are named %q", name)
	}
	sorted := arranged(tensors)
	entries := make([]Entry, len(sorted))
	for i, t := range sorted {
		entries[i] = Entry{Name: t.Name, DType: t.DType(), Shape: t.Shape, Size: t.Bytes()}
	}
	return HeaderOf(entries, metadata), sorted, nil
}

// HeaderOf returns the header of a file with these tensors, in this order. It ignores their offsets.
func HeaderOf(entries []Entry, metadata map[string]string) []byte {
	b := bytes.NewBuffer(make([]byte, 8, 1024))
	b.WriteByte('{')
	if len(metadata) > 0 {
		writeMetadata(b, metadata)
	}
	offset := int64(0)
	for i, t := range entries {
		if i > 0 || len(metadata) > 0 {
			b.WriteByte(',')
		}
		end := offset + t.Size
		writeString(b, t.Name)
		fmt.Fprintf(b, `:{"dtype":%q,"shape":[`, string(t.DType))
		for j, d := range t.Shape {
			if j > 0 {
				b.WriteByte(',')
			}
			fmt.Fprintf(b, "%d", d)
		}
		fmt.Fprintf(b, `],"data_offsets":[%d,%d]}`, offset, end)
		offset = end
	}
	b.WriteByte('}')
	for b.Len()%8 != 0 {
		b.WriteByte(' ')
	}
	binary.LittleEndian.PutUint64(b.Bytes(), uint64(b.Len()-8))
	return b.Bytes()
}

func writeMetadata(b *bytes.Buffer, metadata map[string]string) {
	writeString(b, metadataKey)
	b.WriteString(":{")
	for i, key := range slices.Sorted(maps.Keys(metadata)) {
		if i > 0 {
			b.WriteByte(',')
		}
		writeString(b, key)
		b.WriteByte(':')
		writeString(b, metadata[key])
	}
	b.WriteByte('}')
}

// writeString writes a JSON string. Invalid UTF-8 is replaced by U+FFFD.
func writeString(b *bytes.Buffer, s string) {
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	if e.Encode(s) == nil { // Encoding a string cannot fail.
		b.Truncate(b.Len() - 1) // Remove the newline that Encode adds.
	}
}

// WriteData writes a tensor's elements in little-endian byte order.
func WriteData(w io.Writer, t Tensor) error {
	if t.Stream != nil {
		return t.Stream.Pieces(bufferBytes, func(f32 []float32, bf16 []uint16) error { return WriteData(w, Tensor{F32: f32, BF16: bf16}) })
	}
	switch t.DType() {
	case U8:
		_, err := w.Write(t.U8)
		return err
	case I32:
		return writeElements(w, t.I32, 4)
	case I64:
		return writeElements(w, t.I64, 8)
	case BF16:
		return writeElements(w, t.BF16, 2)
	}
	return writeElements(w, t.F32, 4)
}

// writeElements writes elements of size bytes each.
func writeElements[T float32 | int32 | int64 | uint16](w io.Writer, elements []T, size int) (err error) {
	var buf []byte
	for piece := range slices.Chunk(elements, bufferBytes/size) {
		if littleEndian() {
			buf = bytesOf(piece)
		} else if buf, err = binary.Append(buf[:0], binary.LittleEndian, piece); err != nil {
			return err
		}
		if _, err := w.Write(buf); err != nil {
			return err
		}
	}
	return nil
}

// bufferBytes is the number of bytes per read or write. It is small enough that the data stays in the cache for a
// writer that also hashes it.
const bufferBytes = 64 << 10
