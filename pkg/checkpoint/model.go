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

	"github.com/lockstep-ml/lockstep/internal/delta"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// SaveModel writes weights to path as a safetensors file that PyTorch and other programs
// can read. The file depends only on the arguments, so its SHA-256, which the entry
// contains, tells whether two trainings produced the same model. For that, metadata must
// not differ between clusters.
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

// LoadModel reads a safetensors file, written by SaveModel or by another program. The
// entry contains the digest of the file. All floating-point types arrive as float32. A file that was written
// without its base is read, and described, as the self-contained model.
func LoadModel(path string) ([]Tensor, map[string]string, Entry, error) {
	return loadModel(path, safetensors.ReadSized)
}

// LoadModelBF16 is LoadModel, except that bfloat16 tensors arrive in Tensor.BF16 and are not widened.
func LoadModelBF16(path string) ([]Tensor, map[string]string, Entry, error) {
	return loadModel(path, safetensors.ReadBF16)
}

func loadModel(path string, read func(io.Reader, int64) ([]Tensor, map[string]string, error)) ([]Tensor, map[string]string, Entry, error) {
	f, err := delta.Open(path)
	if err != nil {
		return nil, nil, Entry{}, fmt.Errorf("model: %w", err)
	}
	defer f.Close() // opened for reading, so no data can be lost
	h := &hashWriter{w: io.Discard, hash: sha256.New()}
	tensors, metadata, err := read(io.TeeReader(bufio.NewReaderSize(f, 64<<10), h), f.Size())
	sum := hex.EncodeToString(h.hash.Sum(nil))
	if err = cmp.Or(err, f.Verify(sum)); err != nil {
		return nil, nil, Entry{}, fmt.Errorf("model %s: %w", path, err)
	}
	return tensors, metadata, Entry{Path: path, SHA256: sum, Bytes: h.size}, nil
}
