package checkpoint

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// Training must not change the tensors while they are being saved, so saving should release them as early as possible.
// The tensors are therefore only written to the file, and the slower SHA-256 checksum is computed by reading the file
// back. A CRC-32C of the written bytes is compared with a CRC-32C of the bytes read back, to make sure that the
// checksum covers what was really in memory.

// errReadBack means that a checkpoint was corrupted between being written and being read back, so this machine's disk
// or memory is faulty.
var errReadBack = errors.New("the file differs from what was just written to it; check this machine's disk and memory")

// sealStep is the number of bytes by which a checkpoint file must grow before the background goroutine is asked to hash
// the new part.
const sealStep = 4 << 20

// snapshot writes the same bytes as Encode to w, which must append to the file at path. It calls written as soon as it
// has finished reading the tensors, and completes the checksum afterwards.
func snapshot(w io.Writer, path string, s *State, written func()) (digest string, size int64, err error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", 0, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	z := &sealer{file: file, sha: sha256.New(), crc: newCRC()}
	grown, stop := z.follow()
	defer stop()
	out := &hashWriter{w: w, hash: newCRC()}
	out.progress = func() {
		grown(out.size)
		if s.Progress != nil {
			s.Progress()
		}
	}
	if err := s.writeUnsealed(out); err != nil {
		return "", 0, err
	}
	// Reserve space for the checksum now, so that a full disk is detected before the caller is allowed to change the
	// tensors.
	if _, err := w.Write(make([]byte, sha256.Size)); err != nil {
		return "", 0, err
	}
	written()
	stop()
	digest, err = z.seal(out.size, out.hash.(hash.Hash32).Sum32())
	return digest, out.size + sha256.Size, err
}

func newCRC() hash.Hash32 { return crc32.New(crc32.MakeTable(crc32.Castagnoli)) }

// writeUnsealed writes the whole checkpoint except for its seal, the SHA-256 checksum at the end.
func (s *State) writeUnsealed(w io.Writer) error {
	header, sorted, err := s.header()
	if err != nil {
		return err
	}
	if _, err := w.Write(header); err != nil {
		return err
	}
	for _, t := range sorted[:len(sorted)-1] {
		if err := safetensors.WriteData(w, t); err != nil {
			return err
		}
	}
	return nil
}

// sealer computes the checksum (the seal) of a checkpoint by reading the file back while it is still being written.
type sealer struct {
	file *os.File
	sha  hash.Hash
	crc  hash.Hash32
	at   int64 // number of bytes hashed so far
	err  error
}

// follow starts a goroutine that hashes the file as it grows, and returns two functions. The writer calls the first
// one, which never blocks, to report the file's current size. The second one ends the goroutine and waits for it to
// exit.
func (z *sealer) follow() (grown func(size int64), stop func()) {
	sizes, told := make(chan int64, 1), int64(0)
	var hashing sync.WaitGroup
	hashing.Go(func() {
		for size := range sizes {
			z.hashTo(size)
		}
	})
	grown = func(size int64) {
		if size >= told+sealStep && len(sizes) == 0 {
			sizes <- size
			told = size
		}
	}
	return grown, sync.OnceFunc(func() {
		close(sizes)
		hashing.Wait()
	})
}

func (z *sealer) hashTo(size int64) {
	if z.err == nil {
		_, z.err = io.CopyBuffer(io.MultiWriter(z.sha, z.crc), io.NewSectionReader(z.file, z.at, size-z.at), make([]byte, 64<<10))
		z.at = size
	}
}

// seal completes a checkpoint file by appending its SHA-256 checksum. The arguments are the length and the CRC of the
// data that was written. seal finishes reading that data back, and returns an error if its CRC differs. It returns the
// hex SHA-256 of the whole file, including the appended checksum.
func (z *sealer) seal(size int64, crc uint32) (digest string, err error) {
	z.hashTo(size)
	if z.err != nil {
		return "", fmt.Errorf("cannot read the file back to verify it: %w", z.err)
	}
	if z.crc.Sum32() != crc {
		return "", errReadBack
	}
	seal := z.sha.Sum(nil)
	z.sha.Write(seal)
	_, err = z.file.WriteAt(seal, size)
	return hex.EncodeToString(z.sha.Sum(nil)), err
}
