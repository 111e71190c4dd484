package parsecache

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"hash"
	"hash/crc32"
	"io"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// A cache entry is a file with three sections:
//
//	blocks    each block is preceded by its size (8 bytes)
//	metadata  JSON
//	trailer   the offset of the metadata (8 bytes), and the CRC-32C of all preceding bytes (4 bytes)
const (
	sizeBytes   = 8
	trailerSize = sizeBytes + crc32.Size
)

func newChecksum() hash.Hash32 { return crc32.New(crc32.MakeTable(crc32.Castagnoli)) }

// verified records the directory and checksum of a cache entry that has already passed its checksum test while the
// current dataset was being prepared.
type verified struct {
	dir datacache.Dir
	sum uint32
}

// Writer creates a cache entry. The caller must finish it with Commit or Discard.
type Writer struct {
	file *File
	key  string
	dir  datacache.Dir
	temp *datacache.Temp // temp is the entry's temporary file. It is nil once the entry has been committed or discarded.
	out  *bufio.Writer   // out buffers writes. Its first error is sticky, so checking later writes is enough.
	sum  hash.Hash32
	size int64
}

// Create starts a new cache entry for the result of parsing the file. It returns nil if no cache directory is usable,
// or if an earlier attempt of this [Session] found that the entry does not fit on disk.
func (f *File) Create(key string) *Writer {
	if f.session.isRefused(key) {
		return nil
	}
	w := &Writer{file: f, key: key, dir: f.dir, sum: newChecksum()}
	var err error
	if w.temp, err = w.dir.Create(); err != nil {
		w.dir = f.session.tempDir()
		if w.temp, err = w.dir.Create(); err != nil {
			return nil
		}
	}
	w.out = bufio.NewWriterSize(io.MultiWriter(w.sum, w.temp), 1<<16)
	return w
}

// Add appends a block. If that fails, it discards the entry.
func (w *Writer) Add(block []byte) {
	if w.temp == nil {
		return
	}
	_, _ = w.out.Write(binary.LittleEndian.AppendUint64(w.out.AvailableBuffer(), uint64(len(block))))
	if _, err := w.out.Write(block); err != nil {
		w.refuse()
	}
	w.size += sizeBytes + int64(len(block))
}

// refuse discards a cache entry that does not fit on disk. It remembers the entry's key, so that later passes over the
// source file do not try to write the entry again.
func (w *Writer) refuse() {
	w.Discard()
	w.file.session.setRefused(w.key)
}

// Commit appends the metadata and adds the entry to the cache. It discards the entry instead if the source file has
// changed since it was hashed.
func (w *Writer) Commit(ctx context.Context, metadata any) {
	defer w.Discard()
	text, err := json.Marshal(metadata)
	_, _ = w.out.Write(binary.LittleEndian.AppendUint64(text, uint64(w.size)))
	if err != nil || w.temp == nil || w.out.Flush() != nil || !w.file.unchanged(ctx) {
		return
	}
	sum := w.sum.Sum32()
	if _, err := w.temp.Write(binary.LittleEndian.AppendUint32(nil, sum)); err != nil || w.temp.Commit(w.key) != nil {
		w.refuse()
		return
	}
	w.temp = nil
	w.file.session.setVerified(w.key, verified{w.dir, sum})
}

// Discard removes the entry, unless it is committed.
func (w *Writer) Discard() {
	if w.temp != nil {
		w.temp.Discard()
		w.temp = nil
	}
}

func (s *Session) setVerified(key string, v verified) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.verified[key] = v
}

// Reader reads the blocks of an entry in order.
type Reader struct {
	file   *os.File
	blocks *io.SectionReader
}

// Open opens an entry and decodes its metadata. It returns nil if the entry is missing or damaged.
func (f *File) Open(ctx context.Context, key string, metadata any) *Reader {
	f.session.mu.Lock()
	v, known := f.session.verified[key]
	f.session.mu.Unlock()
	if !known {
		v.dir = f.dir
	}
	file, err := v.dir.OpenEntry(key)
	if err != nil {
		return nil
	}
	blocks, end, sum, ok := readTrailer(file)
	if ok && (!known || sum != v.sum) {
		ok = hasChecksum(ctx, io.NewSectionReader(file, 0, end+sizeBytes), sum)
	}
	if !ok || json.NewDecoder(io.NewSectionReader(file, blocks, end-blocks)).Decode(metadata) != nil {
		_ = file.Close() // Ignore the error: the file was only read.
		return nil
	}
	f.session.setVerified(key, verified{v.dir, sum})
	return &Reader{file, io.NewSectionReader(file, 0, blocks)}
}

// readTrailer reads an entry's trailer. It returns the offsets at which the blocks and the metadata end, and the stored
// checksum.
func readTrailer(f *os.File) (blocks, end int64, sum uint32, ok bool) {
	info, err := f.Stat()
	if err != nil {
		return 0, 0, 0, false
	}
	var trailer [trailerSize]byte
	end = info.Size() - trailerSize
	_, err = f.ReadAt(trailer[:], end)
	blocks = int64(binary.LittleEndian.Uint64(trailer[:]))
	return blocks, end, binary.LittleEndian.Uint32(trailer[sizeBytes:]), err == nil && 0 <= blocks && blocks <= end
}

func hasChecksum(ctx context.Context, r io.Reader, want uint32) bool {
	sum, buffer := newChecksum(), make([]byte, 1<<18)
	for ctx.Err() == nil {
		progress.Advance(ctx)
		n, err := r.Read(buffer)
		sum.Write(buffer[:n])
		if err != nil {
			return err == io.EOF && sum.Sum32() == want
		}
	}
	return false
}

// Next returns the next block, reusing buffer if it is large enough. It returns io.EOF after the last block.
func (r *Reader) Next(buffer []byte) ([]byte, error) {
	var size [sizeBytes]byte
	if _, err := io.ReadFull(r.blocks, size[:]); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint64(size[:])
	if n > uint64(r.blocks.Size()) {
		return nil, io.ErrUnexpectedEOF
	}
	buffer = slices.Grow(buffer[:0], int(n))[:n]
	_, err := io.ReadFull(r.blocks, buffer)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return buffer, err
}

// Close closes the entry.
func (r *Reader) Close() { _ = r.file.Close() } // Ignore the error: the file was only read.
