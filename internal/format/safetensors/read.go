package safetensors

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// maxHeader is the maximum size of a header in bytes. The reference implementation has the same limit.
const maxHeader = 100_000_000

// Read reads a whole file, and returns its tensors in file order along with its metadata. All floating-point types are
// converted to float32. For an element type that the package cannot read, only the tensor's name, shape and type are
// returned.
//
// Read consumes the reader to its end. It returns an error that wraps ErrFormat if the file is truncated, or has
// trailing bytes, overlaps, gaps, duplicate names or inconsistent sizes. Errors from the reader are returned wrapped.
func Read(r io.Reader) ([]Tensor, map[string]string, error) { return ReadSized(r, 0) }

// ReadSized is like Read, for a reader that is known to hold at least size bytes. Tensors within that size are
// allocated at once instead of grown, so reading needs no more memory than the tensors themselves.
func ReadSized(r io.Reader, size int64) ([]Tensor, map[string]string, error) {
	return read(r, size, false)
}

// ReadBF16 is like ReadSized, but returns bfloat16 tensors in Tensor.BF16 instead of converting them to float32.
func ReadBF16(r io.Reader, size int64) ([]Tensor, map[string]string, error) {
	return read(r, size, true)
}

func read(r io.Reader, size int64, keepBF16 bool) ([]Tensor, map[string]string, error) {
	return readEach(r, nil, func(in info) (Tensor, error) { return in.read(r, in.end <= size, keepBF16) })
}

// ReadOutline is like ReadBF16, but loads the data of only the tensors with the given names. Every other tensor gets an
// empty, non-nil slice, which indicates its type.
func ReadOutline(r io.Reader, keep ...string) ([]Tensor, map[string]string, error) {
	return readEach(r, nil, func(in info) (Tensor, error) {
		if slices.Contains(keep, in.name) {
			return in.read(r, false, true)
		}
		return in.empty(0, true), in.skip(r)
	})
}

// ReadShapes returns the names, shapes and types of the tensors without their data, as ReadOutline does. It is given
// the file's size, so it needs to read only the header.
func ReadShapes(r io.Reader, size int64) ([]Tensor, map[string]string, error) {
	rest := &io.LimitedReader{R: r, N: size}
	return readEach(rest, nil, func(in info) (Tensor, error) {
		rest.N -= in.end - in.begin
		if rest.N < 0 {
			return Tensor{}, malformed("it ends inside tensor %q, %d bytes early", in.name, -rest.N)
		}
		return in.empty(0, true), nil
	})
}

// ReadInto is like Read, but reuses the caller's memory. Before it reads any tensor data, it passes the metadata to the
// callback, which returns the buffers to reuse. An error from the callback is returned unchanged.
//
// A float32 tensor is read into the buffer with the same name and shape, if there is one. If reading fails later, the
// buffers may be partly overwritten.
func ReadInto(r io.Reader, buffers func(metadata map[string]string) ([]Tensor, error)) ([]Tensor, map[string]string, error) {
	byName := map[string]Tensor{}
	return readEach(r, func(metadata map[string]string) error {
		all, err := buffers(metadata)
		for _, t := range all {
			byName[t.Name] = t
		}
		return err
	}, func(in info) (Tensor, error) {
		if to := byName[in.name]; in.dtype == F32 && slices.Equal(to.Shape, in.shape) && 4*int64(len(to.F32)) == in.end-in.begin {
			return in.fill(r, Tensor{Name: in.name, Shape: in.shape, F32: to.F32[:0]})
		}
		return in.read(r, false, false)
	})
}

// readEach reads a file with the help of two callbacks. It reads the header, and passes the metadata to the first
// callback, which may be nil. It then calls the second callback to read each tensor. Finally it checks that no bytes
// are left.
func readEach(r io.Reader, begin func(metadata map[string]string) error, next func(info) (Tensor, error)) ([]Tensor, map[string]string, error) {
	infos, metadata, err := readHeader(r)
	if err == nil && begin != nil {
		err = begin(metadata)
	}
	if err != nil {
		return nil, nil, err
	}
	tensors := make([]Tensor, len(infos))
	for i, info := range infos {
		if tensors[i], err = next(info); err != nil {
			return nil, nil, err
		}
	}
	switch n, err := io.ReadFull(r, make([]byte, 1)); {
	case n > 0:
		return nil, nil, malformed("it has extra bytes after the last tensor")
	case !errors.Is(err, io.EOF):
		return nil, nil, fmt.Errorf("reading safetensors: %w", err)
	}
	return tensors, metadata, nil
}

// ReadHead reads only a file's header, and returns the tensor names and the metadata. It reports errors in the same way
// as Read.
func ReadHead(r io.Reader) (names []string, metadata map[string]string, err error) {
	infos, metadata, err := readHeader(r)
	for _, info := range infos {
		names = append(names, info.name)
	}
	return names, metadata, err
}

// info is the header's entry for one tensor.
type info struct {
	name       string
	dtype      DType
	shape      []int
	begin, end int64
}

func readHeader(r io.Reader) ([]info, map[string]string, error) {
	var length [8]byte
	if err := readFull(r, length[:], "the length of the header"); err != nil {
		return nil, nil, err
	}
	n := binary.LittleEndian.Uint64(length[:])
	// The first bytes of a file in another format make an absurd length, which would only confuse the user.
	if n < 2 || n >= 1<<32 {
		return nil, nil, malformed("it does not start with a safetensors header")
	}
	if n > maxHeader {
		return nil, nil, malformed("the header has %d bytes; expected 2 to %d", n, maxHeader)
	}
	// Grow the buffer as data arrives, because a damaged file could declare a huge header.
	text, err := io.ReadAll(io.LimitReader(r, int64(n)))
	if err != nil {
		return nil, nil, fmt.Errorf("reading safetensors: %w", err)
	}
	if uint64(len(text)) < n {
		return nil, nil, malformed("it ends inside the header, after %d of %d bytes", len(text), n)
	}
	if text[0] != '{' {
		return nil, nil, malformed("the header does not begin with {")
	}
	return parseHeader(text)
}

// parseHeader parses the header's JSON, and checks that the tensors' byte ranges have no gaps or overlaps.
func parseHeader(text []byte) ([]info, map[string]string, error) {
	var infos []info
	var metadata map[string]string
	d := json.NewDecoder(bytes.NewReader(text))
	err := eachMember(d, func(key string) (err error) {
		if key == metadataKey {
			metadata, err = parseMetadata(d)
			return err
		}
		in, err := parseInfo(key, d)
		infos = append(infos, in)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, nil, malformed("the header has more than one JSON value")
	}

	slices.SortStableFunc(infos, func(a, b info) int {
		if a.begin != b.begin {
			return compare(a.begin, b.begin)
		}
		return compare(a.end, b.end)
	})
	offset := int64(0)
	for _, in := range infos {
		if in.begin != offset {
			return nil, nil, malformed("tensor %q begins at %d, but the data before it ends at %d", in.name, in.begin, offset)
		}
		offset = in.end
	}
	return infos, metadata, nil
}

func compare(a, b int64) int {
	if a < b {
		return -1
	}
	return 1
}

// eachMember reads a JSON object from d. For each key, it calls value, which must read the key's value from d. Unlike
// decoding into a map, it detects duplicate keys. It also avoids scanning nested values several times, which matters
// because the metadata may hold a tokenizer of many megabytes.
func eachMember(d *json.Decoder, value func(key string) error) error {
	if t, err := d.Token(); err != nil {
		return malformed("the header is not JSON: %v", err)
	} else if t != json.Delim('{') {
		return malformed("expected a JSON object in the header")
	}
	seen := map[string]bool{}
	for d.More() {
		t, err := d.Token()
		key, ok := t.(string)
		if err != nil || !ok {
			return malformed("the header is not JSON: %v", err)
		}
		if seen[key] {
			return malformed("%q is in the header twice", key)
		}
		seen[key] = true
		if err := value(key); err != nil {
			return err
		}
	}
	if _, err := d.Token(); err != nil {
		return malformed("the header is not JSON: %v", err)
	}
	return nil
}

func parseMetadata(d *json.Decoder) (map[string]string, error) {
	metadata := map[string]string{}
	err := eachMember(d, func(key string) error {
		var value any
		if err := d.Decode(&value); err != nil {
			return malformed("the header is not JSON: %v", err)
		}
		text, ok := value.(string)
		if !ok {
			return malformed("metadata %q is not text", key)
		}
		metadata[key] = text
		return nil
	})
	return metadata, err
}

func parseInfo(name string, d *json.Decoder) (info, error) {
	in := info{name: name}
	if name == "" {
		return in, malformed("a tensor has no name")
	}
	var offsets []int64
	var dtype *DType
	var shape []int
	err := eachMember(d, func(key string) error {
		var target any
		switch key {
		case "dtype":
			target = &dtype
		case "shape":
			target = &shape
		case "data_offsets":
			target = &offsets
		default:
			return malformed("tensor %q has an unknown field %q", name, key)
		}
		if err := d.Decode(target); err != nil {
			return malformed("tensor %q: %v", name, err)
		}
		return nil
	})
	if err != nil {
		return in, err
	}
	if dtype == nil || *dtype == "" || shape == nil || len(offsets) != 2 {
		return in, malformed("tensor %q lacks dtype, shape or two data_offsets", name)
	}
	in.dtype, in.shape, in.begin, in.end = *dtype, shape, offsets[0], offsets[1]
	return in, in.check()
}

// check verifies that a tensor's byte range matches its type and shape.
func (in info) check() error {
	n, err := elements(in.shape)
	if err != nil {
		return malformed("tensor %q: %v", in.name, err)
	}
	size := int64(in.dtype.size())
	if in.begin < 0 || in.end < in.begin || size > 0 && in.end-in.begin != n*size {
		return malformed("tensor %q has shape %v and dtype %s, which needs %d bytes, but its data_offsets are [%d, %d]",
			in.name, in.shape, in.dtype, n*size, in.begin, in.end)
	}
	return nil
}

func readFull(r io.Reader, buf []byte, what string) error {
	n, err := io.ReadFull(r, buf)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return malformed("it ends inside %s, %d bytes early", what, len(buf)-n)
	}
	if err != nil {
		return fmt.Errorf("reading safetensors: %w", err)
	}
	return nil
}
