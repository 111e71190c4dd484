package checkpoint

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// SaveModel writes weights to path as a safetensors file that PyTorch and other programs can read.
//
// The file's contents depend only on the arguments, so the SHA-256 in the returned Entry shows whether two training
// runs produced the same model. For that to work, metadata must not contain anything that differs between clusters.
func SaveModel(path string, tensors []Tensor, metadata map[string]string) (Entry, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return Entry{}, fmt.Errorf("model: %w", err)
	}
	e := Entry{Path: path}
	err := atomicfile.Write(path, func(w io.Writer) error {
		out := &hashWriter{w: w, hash: sha256.New()}
		err := safetensors.Write(out, tensors, metadata)
		e.SHA256, e.Bytes = hex.EncodeToString(out.hash.Sum(nil)), out.size
		return err
	})
	if err != nil {
		return Entry{}, fmt.Errorf("model: %w", err)
	}
	return e, nil
}

// LoadModel reads a safetensors file that was written by SaveModel or by another program. It converts all
// floating-point tensors to float32. The returned Entry contains the file's SHA-256.
//
// A fine-tuned model may have been saved without the frozen weights of its base model. LoadModel then reads those
// weights from the base model's files, and the Entry describes the combined, self-contained model.
func LoadModel(path string) ([]Tensor, map[string]string, Entry, error) {
	return loadModel(path, safetensors.ReadSized)
}

// LoadModelBF16 is like [LoadModel], but returns bfloat16 tensors in Tensor.BF16 instead of converting them to float32.
func LoadModelBF16(path string) ([]Tensor, map[string]string, Entry, error) {
	return loadModel(path, safetensors.ReadBF16)
}

func loadModel(path string, read func(io.Reader, int64) ([]Tensor, map[string]string, error)) ([]Tensor, map[string]string, Entry, error) {
	f, err := delta.Open(path)
	if err != nil {
		return nil, nil, Entry{}, fmt.Errorf("model: %w", err)
	}
	defer f.Close() // The file is only read, so an error from Close can be ignored.
	h := &hashWriter{w: io.Discard, hash: sha256.New()}
	tensors, metadata, err := read(io.TeeReader(bufio.NewReaderSize(f, 64<<10), h), f.Size())
	sum := hex.EncodeToString(h.hash.Sum(nil))
	err = cmp.Or(err, f.Verify(sum))
	if err != nil {
		return nil, nil, Entry{}, fmt.Errorf("model %s: %w", path, err)
	}
	return tensors, metadata, Entry{Path: path, SHA256: sum, Bytes: h.size}, nil
}
