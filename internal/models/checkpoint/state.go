package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// Tensor is a named array of float32, bfloat16, int32, int64 or bytes.
type Tensor = safetensors.Tensor

// Cursor records how far a job has come: all earlier epochs and the first Step steps of Epoch are done.
type Cursor struct{ Epoch, Step int }

// Before reports whether c is earlier than d.
func (c Cursor) Before(d Cursor) bool {
	return c.Epoch < d.Epoch || c.Epoch == d.Epoch && c.Step < d.Step
}

// String formats the cursor for people, who count epochs from 1, as in "epoch 2 step 17" or "the end of epoch 2".
func (c Cursor) String() string { return number.Position(int64(c.Epoch), int64(c.Step)) }

// State is the training state of a job between two steps.
type State struct {
	Cursor Cursor
	// Job is a digest of the job that the state belongs to. Check it after loading a checkpoint, because the tensors of
	// a different job may have the same shapes.
	Job string
	// Tensors are the parameters and everything else that training changes, in a fixed
	// order. The name "sha256" is reserved.
	Tensors []Tensor
	// Meta holds additional key-value pairs to store in the checkpoint. Keys must not be empty.
	Meta map[string]string
	// Progress, if not nil, is called each time a piece of the state has been written. It is not part of the
	// checkpoint.
	Progress func()
	// Sealed, if not nil, is called after Save has written and hashed the state, but before it syncs the file to disk.
	Sealed func()
}

// ErrCorrupt means that a checkpoint is damaged or incomplete, or that the file is not a checkpoint at all. The caller
// should load an older checkpoint, or copy the state from another worker.
var ErrCorrupt = errors.New("damaged checkpoint")

// version is the version of the checkpoint file format. Files with any other version are rejected.
const version = "1"

// These are the keys in a checkpoint's safetensors metadata. The keys of State.Meta are stored with the prefix
// metaPrefix.
const (
	keyVersion = "lockstep.checkpoint"
	keyEpoch   = "epoch"
	keyStep    = "step"
	keyJob     = "job"
	metaPrefix = "meta."
)

const sealName = "sha256"

// Encode writes the state to w in the checkpoint format. It returns the hex SHA-256 and the length of the bytes
// written. Errors from w are returned unchanged.
func Encode(w io.Writer, s *State) (digest string, size int64, err error) {
	out := &hashWriter{w: w, hash: sha256.New(), progress: s.Progress}
	if err := s.writeUnsealed(out); err != nil {
		return "", 0, err
	}
	if _, err := out.Write(out.hash.Sum(nil)); err != nil {
		return "", 0, err
	}
	return hex.EncodeToString(out.hash.Sum(nil)), out.size, nil
}

// Size returns the number of bytes that Encode writes.
func (s *State) Size() (int64, error) {
	header, sorted, err := s.header()
	size := int64(len(header))
	for _, t := range sorted {
		size += t.Bytes()
	}
	return size, err
}

// header returns the checkpoint's safetensors header, and its tensors in the order in which they are stored. The last
// tensor is a placeholder of zeros for the checksum.
func (s *State) header() ([]byte, []Tensor, error) {
	tensors := append(slices.Clip(s.Tensors), Tensor{Name: sealName, Shape: []int{sha256.Size}, U8: make([]byte, sha256.Size)})
	header, sorted, err := safetensors.Header(tensors, s.metadata())
	if err != nil {
		return nil, nil, fmt.Errorf("checkpoint: %w", err)
	}
	return header, sorted, nil
}

func (s *State) metadata() map[string]string {
	m := map[string]string{
		keyVersion: version,
		keyEpoch:   strconv.Itoa(s.Cursor.Epoch),
		keyStep:    strconv.Itoa(s.Cursor.Step),
		keyJob:     s.Job,
	}
	for k, v := range s.Meta {
		m[metaPrefix+k] = v
	}
	return m
}

// hashWriter hashes and counts the bytes written to it.
type hashWriter struct {
	w        io.Writer
	hash     hash.Hash
	size     int64
	progress func() // may be nil
}

// maxWrite is the maximum number of bytes written between two calls of the progress callback.
const maxWrite = 1 << 20

func (h *hashWriter) Write(p []byte) (written int, err error) {
	for piece := range slices.Chunk(p, maxWrite) {
		n, err := h.w.Write(piece)
		h.hash.Write(piece[:n])
		h.size += int64(n)
		written += n
		if err != nil {
			return written, err
		}
		if h.progress != nil {
			h.progress()
		}
	}
	return written, nil
}

// Decode reads a checkpoint from r until EOF and verifies its checksum. If r does not contain exactly one complete
// checkpoint, the error wraps ErrCorrupt. Errors from r are returned unchanged.
func Decode(r io.Reader) (*State, error) { return decode(r, safetensors.Read) }

// A Decoder is a function that reads a checkpoint, such as [Decode] or [Verify].
type Decoder func(io.Reader) (*State, error)

// Verify checks a checkpoint like [Decode], but discards the tensor data. The returned tensors have no elements.
func Verify(r io.Reader) (*State, error) {
	return decode(r, func(r io.Reader) ([]Tensor, map[string]string, error) { return safetensors.ReadOutline(r, sealName) })
}

// DecodeInto is like [Decode], but reads tensors into memory that the caller provides.
//
// It first calls buffers with the checkpoint's metadata, as a State without tensors that has not been verified yet.
// Each float32 tensor is then read into the returned buffer with the same name and shape, if there is one. After an
// error, the buffers may be partly overwritten and must not be used as a training state.
func DecodeInto(r io.Reader, buffers func(head *State) ([]Tensor, error)) (*State, error) {
	return decode(r, func(r io.Reader) ([]Tensor, map[string]string, error) {
		return safetensors.ReadInto(r, func(metadata map[string]string) ([]Tensor, error) {
			var head State
			if err := head.setMetadata(metadata); err != nil {
				return nil, err
			}
			return buffers(&head)
		})
	})
}

func decode(r io.Reader, read func(io.Reader) ([]Tensor, map[string]string, error)) (*State, error) {
	h := &sealReader{r: r, hash: sha256.New()}
	tensors, metadata, err := read(h)
	switch {
	case errors.Is(err, safetensors.ErrFormat):
		return nil, fmt.Errorf("%w: %v", ErrCorrupt, err)
	case err != nil:
		return nil, err
	}
	if len(tensors) == 0 || tensors[len(tensors)-1].Name != sealName {
		return nil, fmt.Errorf("%w: its checksum (the last tensor, %q) is missing; "+
			"check that the file is a checkpoint and not a saved model", ErrCorrupt, sealName)
	}
	seal := tensors[len(tensors)-1]
	if !bytes.Equal(seal.U8, h.sum()) {
		return nil, fmt.Errorf("%w: its content does not match its SHA-256", ErrCorrupt)
	}
	s := &State{Tensors: tensors[:len(tensors)-1]}
	if err := s.setMetadata(metadata); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *State) setMetadata(metadata map[string]string) error {
	if v := metadata[keyVersion]; v != version {
		return fmt.Errorf("%w: it has format version %q, but this release of lockstep reads version %s", ErrCorrupt, v, version)
	}
	var errEpoch, errStep error
	s.Cursor.Epoch, errEpoch = strconv.Atoi(metadata[keyEpoch])
	s.Cursor.Step, errStep = strconv.Atoi(metadata[keyStep])
	if errEpoch != nil || errStep != nil || s.Cursor.Epoch < 0 || s.Cursor.Step < 0 {
		return fmt.Errorf("%w: its epoch %q or its step %q is not valid", ErrCorrupt, metadata[keyEpoch], metadata[keyStep])
	}
	s.Job = metadata[keyJob]
	for k, v := range metadata {
		if key, ok := strings.CutPrefix(k, metaPrefix); ok && key != "" {
			if s.Meta == nil {
				s.Meta = map[string]string{}
			}
			s.Meta[key] = v
		}
	}
	return nil
}

// sealReader hashes everything that it reads except for the last 32 bytes, which are the checkpoint's own checksum.
type sealReader struct {
	r    io.Reader
	hash hash.Hash
	// tail holds the most recently read bytes, at most sha256.Size of them. They are not hashed yet, because they may
	// turn out to be the checksum.
	tail []byte
}

func (s *sealReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	if n >= sha256.Size {
		s.hash.Write(s.tail)
		s.hash.Write(p[:n-sha256.Size])
		s.tail = append(s.tail[:0], p[n-sha256.Size:n]...)
		return n, err
	}
	if over := len(s.tail) + n - sha256.Size; over > 0 {
		s.hash.Write(s.tail[:over])
		s.tail = append(s.tail[:0], s.tail[over:]...)
	}
	s.tail = append(s.tail, p[:n]...)
	return n, err
}

func (s *sealReader) sum() []byte { return s.hash.Sum(nil) }
