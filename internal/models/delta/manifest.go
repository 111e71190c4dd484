// Package delta stores a fine-tuned model without the frozen weights that it shares with the files that training
// started from.
//
// # Terms
//
//   - The model is a self-contained model file.
//   - The base is the set of unmodified safetensors files that the model's frozen weights came from.
//     Each base file is identified by its SHA-256.
//   - The delta is a safetensors file with the model's metadata, its remaining tensors, and a manifest.
//
// The manifest records the SHA-256 of the model, and where each omitted tensor is in the base. Together, the delta and
// the base reproduce the model byte for byte, without writing it to disk. Because the base consists of the original
// files, a blob store that already has them as an upload needs no second copy.
//
// In a cluster, the worker finds the shared tensors and uploads only the delta. The replicated state refers to the
// model, its delta and its base files, so a base is kept for as long as any job needs it. The leader joins the parts
// while it serves a download. The temporary cluster of `lockstep train` reads the base in place.
//
// A base file that is itself a trained model is often soon replaced by the next result. For such a file, the manifest
// also records the checksum of each tensor. Any files that contain those tensors can then substitute for it, in
// particular the published pretrained model.
//
// # Cost
//
// Split hashes the base files and compares them with the model. Open hashes the base files that it finds. Both stream
// the data, and need memory only for buffers.
package delta

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// metaKey is the safetensors metadata key under which a delta stores its JSON manifest.
const metaKey = "lockstep.base"

// maxUses is the maximum number of model tensors that may refer to the same tensor of a base file. It is 2 because an
// output head can have the same weights as the embedding (weight tying).
const maxUses = 2

// ErrDamaged means that a delta file is corrupt. Download or copy the file again.
var ErrDamaged = errors.New("the file is damaged; download or copy it again")

// Base identifies one of the files from which a delta takes its frozen weights.
type Base struct {
	blobstore.File
	// Name is the file's name, preceded by its parent directory or its Hugging Face reference.
	Name string `json:"name"`
	// Path is the file's local path when the delta was written. It is set only if the delta is meant to be used on the
	// same machine.
	Path string `json:"path,omitempty"`
	// Result is true if the file is a model that lockstep trained. Other files with the same tensors may then
	// substitute for it.
	Result bool `json:"result,omitempty"`
}

// manifest identifies the whole model, its base files, and the tensors that a delta takes from them.
type manifest struct {
	Model   blobstore.File `json:"model"`
	Base    []Base         `json:"base"`
	Tensors []shared       `json:"tensors"` // sorted by Index
}

// shared describes a model tensor that is stored in a base file. The embedded Entry has the tensor's name in the model,
// but its type, shape and location in the base file.
type shared struct {
	safetensors.Entry
	Index int `json:"index"` // Index is the tensor's position among all tensors of the model.
	File  int `json:"file"`  // File is the index of the tensor's file in manifest.Base.
	// Widened is true if the base file stores the tensor as 16-bit floats, while the full model stores it as F32.
	Widened bool `json:"widened,omitempty"`
	// Key and SHA256 are used to find the tensor in a substitute for a missing base file. Key is a CRC of the tensor's
	// first bytes, and SHA256 is the hash of all its bytes. Both refer to the bytes as the model stores them. They are
	// set only if the base file is itself a trained model.
	Key    uint32 `json:"key,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
}

// Delta is the parsed header of a delta file, which describes how to reconstruct the full model.
type Delta struct {
	// Model is the hash and size of the model in its self-contained form.
	Model blobstore.File
	Base  []Base

	header  []byte   // header is the safetensors header of the self-contained model.
	tensors []shared // tensors lists all tensors of the model. Those stored in the delta file itself have File set to -1.
}

// Read parses the header of a delta file. If the file is not a delta, Read returns nil and no error.
func Read(f io.ReaderAt, size int64) (*Delta, error) {
	// Ignore the error: if the file is malformed, the code that loads it as a model reports that.
	own, metadata, _ := safetensors.ReadLayout(f, size)
	return deltaOf(own, metadata)
}

// deltaOf is like [Read], given the content of the file's header.
func deltaOf(own []safetensors.Entry, metadata map[string]string) (*Delta, error) {
	text, ok := metadata[metaKey]
	if !ok {
		return nil, nil
	}
	var m manifest
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return nil, fmt.Errorf("%s: %v: %w", metaKey, err, ErrDamaged)
	}
	d, err := m.merge(own, metadata)
	if err != nil {
		return nil, fmt.Errorf("%s: %v: %w", metaKey, err, ErrDamaged)
	}
	return d, nil
}

// merge reconstructs the layout of the full model from the manifest and from the tensors and metadata stored in the
// delta file.
func (m *manifest) merge(own []safetensors.Entry, metadata map[string]string) (*Delta, error) {
	if err := m.check(); err != nil {
		return nil, err
	}
	d := &Delta{Model: m.Model, Base: m.Base}
	var entries []safetensors.Entry
	var size int64
	for rest := m.Tensors; len(rest)+len(own) > 0; {
		var t shared
		switch {
		case len(rest) > 0 && rest[0].Index == len(entries):
			t, rest = rest[0], rest[1:]
		case len(own) > 0:
			t, own = shared{Entry: own[0], File: -1}, own[1:]
		default:
			return nil, fmt.Errorf("tensor %q is out of order", rest[0].Name)
		}
		d.tensors, entries, size = append(d.tensors, t), append(entries, t.inModel()), size+t.inModel().Size
	}
	metadata = maps.Clone(metadata)
	delete(metadata, metaKey)
	d.header = safetensors.HeaderOf(entries, metadata)
	if size+int64(len(d.header)) != m.Model.Size {
		return nil, fmt.Errorf("it describes a model of %d bytes instead of %d", size+int64(len(d.header)), m.Model.Size)
	}
	return d, nil
}

// inModel returns the tensor's safetensors entry with the type and size that it has in the full model. The offset still
// refers to the file that stores the tensor.
func (t shared) inModel() safetensors.Entry {
	if t.Widened {
		t.DType, t.Size = safetensors.F32, 2*t.Size
	}
	return t.Entry
}

// These limits on the number of base files and on the size of each file keep the sums of sizes from overflowing.
const maxFiles, maxFileSize = 1 << 12, 1 << 46

// check validates the manifest. All tensors must lie within their base files, and together they may be at most a few
// times as large as those files.
func (m *manifest) check() error {
	invalid := func(f blobstore.File) bool {
		sum, err := hex.DecodeString(f.SHA256)
		return err != nil || len(sum) != 32 || f.Size <= 0 || f.Size > maxFileSize
	}
	if invalid(m.Model) || len(m.Base) == 0 || len(m.Base) > maxFiles {
		return errors.New("its metadata names no model or no base model")
	}
	for i, b := range m.Base {
		if invalid(b.File) || slices.ContainsFunc(m.Base[:i], func(other Base) bool { return other.SHA256 == b.SHA256 }) {
			return fmt.Errorf("base file %d has an invalid checksum or size", i)
		}
	}
	used := make([]int64, len(m.Base))
	for _, t := range m.Tensors {
		if t.File < 0 || t.File >= len(m.Base) || t.Check() != nil || t.Widened && !is16BitFloat(t.DType) {
			return fmt.Errorf("tensor %q has an invalid file, type or shape", t.Name)
		}
		size := m.Base[t.File].Size
		used[t.File] += t.Size
		if t.Offset < 0 || t.Offset > size-t.Size || used[t.File] > maxUses*size {
			return fmt.Errorf("tensor %q lies outside its base file", t.Name)
		}
	}
	return nil
}

// is16BitFloat reports whether t is a 16-bit float type that can be widened to F32.
func is16BitFloat(t safetensors.DType) bool { return t == safetensors.F16 || t == safetensors.BF16 }

// Names returns the names of all tensors of the model.
func (d *Delta) Names() (names []string) {
	for _, t := range d.tensors {
		names = append(names, t.Name)
	}
	return names
}
