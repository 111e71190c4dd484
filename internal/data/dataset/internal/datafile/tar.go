package datafile

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"path"
)

// ErrNotTar means that a file does not begin with a tar header. The caller should tell the user what kind of file it
// expected.
var ErrNotTar = errors.New("is not a tar archive")

// errLink is the error for reading a link in an archive. A link has no content of its own.
var errLink = errors.New("is a link, which cannot be read from an archive; create the archive with tar --dereference --hard-dereference")

// Tar reads the files of a tar archive in order. If the archive is not compressed, it seeks past the files that are not
// read.
type Tar struct {
	file    *File
	stream  *endWatcher
	archive *tar.Reader
	header  *tar.Header // the header of the current file
}

// endWatcher is a reader that counts the bytes read, and records whether a read has hit the end of the stream.
type endWatcher struct {
	io.Reader
	exhausted bool
	read      int64
}

func (w *endWatcher) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	w.read += int64(n)
	w.exhausted = w.exhausted || n == 0 && err == io.EOF
	return n, err
}

// Tar starts to read the file as an archive.
func (s *File) Tar(ctx context.Context) (*Tar, error) {
	if s.IsPacked() {
		r, err := s.Reader(ctx)
		stream := &endWatcher{Reader: r}
		return &Tar{file: s, stream: stream, archive: tar.NewReader(stream)}, err
	}

	whole := io.NewSectionReader(s.OS, 0, s.Size)
	stream := &endWatcher{Reader: WithContext(ctx, whole)}
	return &Tar{file: s, stream: stream, archive: tar.NewReader(struct {
		io.Reader
		io.Seeker
	}{stream, whole})}, nil
}

// Next advances to the next regular file or link, and returns its name and size. It returns io.EOF at the end of the
// archive.
func (t *Tar) Next() (name string, size int64, err error) {
	for {
		h, err := t.archive.Next()
		short := !t.file.IsPacked() && errors.Is(err, io.ErrUnexpectedEOF)
		switch {
		case err == io.EOF:
			return "", 0, err
		case t.header == nil && (short || errors.Is(err, tar.ErrHeader)):
			return "", 0, ErrNotTar
		case short:
			return "", 0, t.file.Errorf("the archive is truncated at %s; copy it again", t.header.Name)
		case errors.Is(err, tar.ErrHeader):
			return "", 0, t.file.Errorf("the archive is damaged after %s; copy it again", t.header.Name)
		case err != nil:
			return "", 0, t.file.Unreadable(err)
		}

		t.header = h
		if h.Typeflag == tar.TypeReg || h.Typeflag == tar.TypeLink || h.Typeflag == tar.TypeSymlink {
			return path.Clean(h.Name), h.Size, nil
		}
	}
}

// Read reads the current file.
func (t *Tar) Read(p []byte) (int, error) {
	if t.header.Typeflag != tar.TypeReg {
		return 0, errLink
	}
	return t.archive.Read(p)
}

// CheckEnd verifies that the archive ends properly. Call it after Next has returned io.EOF. It returns an error if the
// archive was truncated between two files, if anything other than padding follows the end marker, or if the checksum of
// the compressed stream is wrong.
func (t *Tar) CheckEnd() error {
	if t.stream.exhausted {
		return t.file.Errorf("the tar archive is truncated: its end marker is missing; copy it again, or make sure that the program that writes it closes it")
	}

	zeros, err := io.Copy(zeroWriter{}, t.stream)
	switch {
	case errors.Is(err, errNotZero):
		return t.file.Errorf("the archive has more data after its end marker, so it is damaged or concatenated; copy it again, or unpack it with tar --ignore-zeros")
	case err != nil:
		return t.file.Unreadable(err)
	case zeros >= t.maxPadding():
		return t.file.Errorf("the archive ends in %d zero bytes, which suggests an unfinished download; copy it again, or pack it with tar's default blocking factor", zeros)
	}
	return nil
}

// maxPadding returns the smallest number of zero bytes after the end marker that is too many to be padding. Tar writers
// pad an archive to a multiple of 10 KiB or of a power of two.
func (t *Tar) maxPadding() int64 {
	// The usual limit leaves space for two end markers with their padding, which tar --concatenate writes.
	const usual, largest = 21 << 10, 1 << 20
	size := t.file.Size
	if t.file.IsPacked() {
		size = t.stream.read
	}
	return max(usual, min(size&-size, largest))
}

var errNotZero = errors.New("a byte is not zero")

// zeroWriter discards zero bytes, and returns errNotZero for any other byte.
type zeroWriter struct{}

func (zeroWriter) Write(p []byte) (int, error) {
	if bytes.Count(p, []byte{0}) < len(p) {
		return 0, errNotZero
	}
	return len(p), nil
}
