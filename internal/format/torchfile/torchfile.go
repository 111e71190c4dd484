// Package torchfile reads the tensors of a state dict that torch.save wrote, such as pytorch_model.bin.
//
// # The formats
//
// PyTorch has two file formats. Both contain a pickle that describes each tensor as a view (offset, shape, strides) of
// a storage, and the raw bytes of those storages:
//
//	zip, since PyTorch 1.6   NAME/data.pkl, and NAME/data/KEY for each storage, uncompressed
//	legacy                   five pickles: a magic number, a version, the machine, the state dict and the
//	                         keys of the storages; then each storage, preceded by its element count
//
// # Safety
//
// A pickle is a program, and Python would execute it. This package executes no code. It builds plain values, and
// recognizes the few constructors of a state dict by name. Any other name is an error. The pickles may have at most 8
// MiB, and the tensors together may be at most 16 times as large as the file, plus 1 MiB.
//
// # Cost
//
// Open reads only the pickles. It presents the file as a virtual safetensors file, so that the same readers serve both
// formats. Tensor data stays in the file. The exception is a non-contiguous tensor, which is buffered in memory while
// it is being read.
package torchfile

import (
	"archive/zip"
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
)

// ErrFormat means that a file is damaged, or contains objects other than tensors. The caller must discard everything
// that it has read from the file.
var ErrFormat = errors.New("cannot be read as a PyTorch file of tensors")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrFormat, fmt.Sprintf(format, args...))
}

func damaged(what string) error {
	return malformed("%s, so it is damaged or incomplete; download or copy it again", what)
}

// resave is the remedy that error messages suggest for a file that PyTorch can read, but this package cannot.
const resave = "if you trust the file, load it in Python and save the model with save_pretrained"

const (
	zipMagic = "PK\x03\x04"
	// legacyMagic is the pickled magic number at the start of a legacy file.
	legacyMagic = "\x8a\x0a\x6c\xfc\x9c\x46\xf9\x20\x6a\xa8\x50\x19"
)

// Open presents a PyTorch file as a virtual safetensors file, with the tensors sorted by name. Entries that are not
// tensors are omitted. The result reads from r on demand, and is safe for concurrent calls of ReadAt. An error either
// wraps ErrFormat or comes from r.
func Open(r io.ReaderAt, size int64) (*io.SectionReader, error) { return OpenEntry(r, size, "") }

// OpenEntry is like Open, for a checkpoint that stores the state dict under a key of an outer dict. If the key is
// empty, the whole file is the state dict.
func OpenEntry(r io.ReaderAt, size int64, key string) (*io.SectionReader, error) {
	start := make([]byte, 32)
	if _, err := r.ReadAt(start, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	read := readZip
	if !strings.HasPrefix(string(start), zipMagic) {
		read = readLegacy
		if !strings.Contains(string(start), legacyMagic) {
			return nil, malformed("it begins with %q, so it was not written by torch.save; download or copy it again", strings.TrimRight(string(start[:16]), "\x00"))
		}
	}
	root, stored, err := read(io.NewSectionReader(r, 0, size))
	if err != nil {
		return nil, err
	}
	if d, ok := root.(*dict); ok && key != "" {
		root = d.byName()[key]
	}
	return newView(r, size, root, stored)
}

// extent is a range of bytes in the file, such as the data of one storage.
type extent struct{ at, size int64 }

func readZip(file *io.SectionReader) (root any, stored map[string]extent, err error) {
	archive, err := zip.NewReader(file, file.Size())
	if err != nil || len(archive.File) == 0 {
		return nil, nil, errors.Join(damaged("the directory of its archive is missing"), err)
	}
	folder, _, _ := strings.Cut(archive.File[0].Name, "/")
	stored = map[string]extent{}
	for _, f := range archive.File {
		at, err := f.DataOffset()
		if f.Method != zip.Store {
			return nil, nil, malformed("%q is compressed, which torch.save never does; %s", f.Name, resave)
		} else if err != nil || at < 0 || at > file.Size() || f.UncompressedSize64 > uint64(file.Size()-at) {
			return nil, nil, damaged(fmt.Sprintf("%q is not in its archive", f.Name))
		}
		content := io.NewSectionReader(file, at, int64(f.UncompressedSize64))
		switch dir, name := path.Split(f.Name); {
		case dir == folder+"/data/":
			stored[name] = extent{at, content.Size()}
		case f.Name == folder+"/data.pkl" && root == nil:
			if root, err = newUnpickler(content).load(); err != nil {
				return nil, nil, err
			} else if root == nil {
				return nil, nil, errNoTensors
			}
		case f.Name == folder+"/byteorder":
			if order, _ := bufio.NewReaderSize(content, 16).Peek(6); string(order) != "little" {
				return nil, nil, errBigEndian
			}
		}
	}
	return root, stored, nil
}

var (
	errBigEndian = malformed("its numbers are not little-endian; %s", resave)
	errNoTensors = malformed("it is not a state dict, which maps names to tensors; save model.state_dict() alone")
)

func readLegacy(file *io.SectionReader) (root any, stored map[string]extent, err error) {
	u := newUnpickler(file)
	var parts [5]any
	for i := range parts {
		if parts[i], err = u.load(); err != nil {
			return nil, nil, err
		}
	}
	machine, _ := parts[2].(*dict)
	keys, ok := parts[4].(*list)
	if !ok || machine == nil {
		return nil, nil, damaged("it does not list its storages")
	}
	if machine.byName()["little_endian"] != true {
		return nil, nil, errBigEndian
	}
	at, stored := u.offset, map[string]extent{}
	for _, key := range keys.items {
		name, _ := key.(string)
		var count [8]byte
		s, known := u.storages[name]
		if _, err := file.ReadAt(count[:], at); err != nil && !errors.Is(err, io.EOF) {
			return nil, nil, err
		}
		at += 8
		if !known || binary.LittleEndian.Uint64(count[:]) != uint64(s.count) || s.count*s.size > file.Size()-at {
			return nil, nil, damaged(fmt.Sprintf("the storage %q does not match its description in the pickle", name))
		}
		stored[name] = extent{at, s.count * s.size}
		at += s.count * s.size
	}
	return parts[3], stored, nil
}
