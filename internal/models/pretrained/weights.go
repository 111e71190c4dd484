package pretrained

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Weights loads the pretrained weights of the network n, to be passed to Plan.StartFrom. The network may be only part
// of a larger nn.Plan. The second argument lists all tensors of that plan, and the result holds the ones that the
// model's files provide. bfloat16 tensors are not converted to float32. digest is the hex SHA-256 of the concatenated
// weight files.
func (f *Folder) Weights(n *Network, want []nn.Tensor) (tensors []nn.Tensor, digest string, err error) {
	return f.weights(n, want, safetensors.ReadBF16)
}

// Streams is like [Folder.Weights], but does not load matrices into memory. Each matrix instead has a Stream that reads
// it from its file on demand, so the files stay open while the tensors are in use. Files that do not support random
// access are loaded as by Weights.
func (f *Folder) Streams(n *Network, want []nn.Tensor) (tensors []nn.Tensor, digest string, err error) {
	return f.weights(n, want, nil)
}

// Outline is like [Folder.Weights] and performs the same checks, but returns the tensors without their values, to be
// passed to Plan.Outline.
func (f *Folder) Outline(n *Network, want []nn.Tensor) (tensors []nn.Tensor, digest string, err error) {
	names, _ := f.WeightFiles() // Ignore the error: f.weights below reports it.
	if files, ok := f.files.(hashingFS); ok && len(names) > 0 {
		digest = files.KnownHash(names...)
		if digest != "" {
			tensors, err = f.Shapes(n, want)
			return tensors, digest, err
		}
	}

	return f.weights(n, want, func(r io.Reader, _ int64) ([]safetensors.Tensor, map[string]string, error) {
		return safetensors.ReadOutline(r)
	})
}

// Shapes is like [Folder.Outline], but computes no digest, so it only has to read the headers of the files.
func (f *Folder) Shapes(n *Network, want []nn.Tensor) ([]nn.Tensor, error) {
	return f.load(n, want, safetensors.ReadShapes, io.Discard)
}

// tensorReader reads a safetensors file of the given size. A nil tensorReader selects safetensors.ReadStreamed.
type tensorReader func(r io.Reader, size int64) ([]safetensors.Tensor, map[string]string, error)

func (f *Folder) weights(n *Network, want []nn.Tensor, read tensorReader) ([]nn.Tensor, string, error) {
	names, err := f.WeightFiles()
	if err != nil {
		return nil, "", err
	}
	hash, sum := f.hasher(names)
	tensors, err := f.load(n, want, read, hash)
	if err != nil {
		return nil, "", err
	}
	digest, err := sum()
	if err != nil {
		return nil, "", err
	}
	return tensors, digest, nil
}

// hashingFS is a file system that may be able to provide the SHA-256 of its files faster than by reading them. For
// example, the checksums of uploaded files are already known.
type hashingFS interface {
	Hasher(names ...string) (content io.Writer, sum func() (string, error))
	KnownHash(names ...string) string
}

// hasher returns a writer to which the caller copies the named files, and a function that then returns the hex SHA-256
// of their content.
func (f *Folder) hasher(names []string) (content io.Writer, sum func() (string, error)) {
	if files, ok := f.files.(hashingFS); ok {
		return files.Hasher(names...)
	}
	h := sha256.New()
	return h, func() (string, error) { return hex.EncodeToString(h.Sum(nil)), nil }
}

func (f *Folder) load(n *Network, want []nn.Tensor, read tensorReader, hash io.Writer) (tensors []nn.Tensor, err error) {
	names, err := f.baseFiles()
	if err != nil {
		return nil, err
	}
	stored := map[string]safetensors.Tensor{}
	for _, name := range names {
		if err := f.readTensors(name, read, hash, stored); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	if f.adapter != nil {
		if err := f.applyAdapter(n, want, hash, stored); err != nil {
			return nil, fmt.Errorf("%s: %w", f.adapter.file, err)
		}
	}
	for _, w := range want {
		s, ours := n.Source(w.Name)
		isLoRA := strings.HasSuffix(s.Name, loraA) || strings.HasSuffix(s.Name, loraB)
		if !ours || s.New && (!isLoRA || f.adapter == nil) {
			continue
		}
		switch t, found := n.find(s, stored); {
		case found:
			if w, err = convert(t, s, w); err != nil {
				return nil, err
			}
			tensors = append(tensors, w)
		case !s.Optional && !s.New:
			return nil, fmt.Errorf("the weights lack the tensor %s; either they do not belong to this config.json, or the model has no such head", s.Prefix+s.Name)
		}
	}
	return tensors, nil
}

// find looks up a tensor among those that were read from the weight files. It tries the name in s with and without the
// backbone's prefix. Tied embeddings may also be stored under the name of the language model head.
func (n *Network) find(s Source, stored map[string]safetensors.Tensor) (t safetensors.Tensor, found bool) {
	t, found = stored[s.Prefix+s.Name]
	if !found {
		t, found = stored[s.Name]
	}
	if !found && s.Name == n.shared {
		t, found = stored[headMatrix]
	}
	return t, found
}

// readTensors reads the named weight file, and adds its tensors to the given map. It also writes the file's content to
// the given hash function.
func (f *Folder) readTensors(name string, read tensorReader, hash io.Writer, stored map[string]safetensors.Tensor) error {
	file, err := f.openWeights(name)
	if err != nil {
		return err
	}
	if randomAccess, ok := file.(safetensors.File); ok && read == nil {
		read = func(r io.Reader, _ int64) ([]safetensors.Tensor, map[string]string, error) {
			return safetensors.ReadStreamed(r, randomAccess)
		}
	} else {
		defer file.Close() // The file is only read, so an error from Close does not matter.
	}
	if read == nil {
		read = safetensors.ReadBF16
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	size := info.Size()
	if p, ok := file.(pickled); ok {
		if err := p.copyTo(hash); err != nil {
			return err
		}
		size, hash = p.Size(), io.Discard
	}
	r := bufio.NewReaderSize(file, 1<<16)
	if start, _ := r.Peek(len(lfsPointer)); string(start) == lfsPointer {
		return errLFSPointer
	}
	tensors, _, err := read(io.TeeReader(r, hash), size)
	// Old BERT checkpoints use the names gamma and beta for the weight and the bias of LayerNorm.
	rename := strings.NewReplacer("LayerNorm.gamma", "LayerNorm.weight", "LayerNorm.beta", "LayerNorm.bias")
	if strings.Contains(name, "_Dense/") {
		rename = f.moduleNames(name)
	}
	for _, t := range tensors {
		stored[textName(rename.Replace(t.Name))] = t
	}
	return err
}

// convert turns a tensor from the weight files, t, into the tensor that the network needs. The last argument describes
// the needed tensor. convert checks the stored type and shape, and transposes the values if necessary.
func convert(t safetensors.Tensor, s Source, want nn.Tensor) (nn.Tensor, error) {
	if t.DType() != safetensors.F32 && t.DType() != safetensors.BF16 {
		return want, fmt.Errorf("the tensor %s is of type %s; quantized weights are not supported, so choose the unquantized version of the model", t.Name, t.DType())
	}
	shape := s.Shape(want.Shape)
	if !slices.Equal(t.Shape, shape) {
		return want, fmt.Errorf("the tensor %s has shape %v, but config.json implies %v; check that the weights and config.json belong to the same model", t.Name, t.Shape, shape)
	}
	if s.Transposed {
		t = t.Map(func(t safetensors.Tensor) []float32 {
			wide := nn.Tensor{F32: t.F32, BF16: t.BF16}.Widen().F32
			if len(wide) == 0 { // The tensor was read without its values, so there is nothing to transpose.
				return wide
			}
			return Transpose(wide, shape[0], shape[1])
		})
	}
	want.F32, want.BF16, want.Stream = t.F32, t.BF16, t.Stream
	return want, nil
}

// Transpose returns the transpose of the row-major matrix x, which has the shape (rows, cols).
func Transpose(x []float32, rows, cols int) []float32 {
	y := make([]float32, len(x))
	for r := range rows {
		for c, v := range x[r*cols:][:cols] {
			y[c*rows+r] = v
		}
	}
	return y
}
