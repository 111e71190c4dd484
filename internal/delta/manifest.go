// Package delta stores a model without the weights that it has in common with the files that it started from.
//
// # Terms
//
//	model  a self-contained model file
//	base   the safetensors files that its frozen weights came from, unchanged; each is named by its SHA-256
//	delta  a safetensors file with the model's metadata, its other tensors, and a manifest
//
// The manifest has the SHA-256 of the model, and says where in the base each missing tensor is. Delta and base
// together thus give the model byte for byte, without writing it. Since the base consists of the original files, a
// blob store that has them as an upload needs no second copy.
//
// A base that is itself a result of training is soon replaced by the next one. So the manifest also has the checksums
// of the tensors in such a file, and any files with those tensors will do in its place, above all the published model.
//
// # Cost
//
// Split hashes the base and compares it with the model. Open hashes the base files that it finds. Both need
// only buffers.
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

// metaKey is the metadata that holds the manifest, as JSON.
const metaKey = "lockstep.base"

// maxUses is the number of tensors of a model that may be one tensor of its base, as a head that was tied to the embedding is.
const maxUses = 2

// ErrDamaged means that a delta does not describe a model: get the file again.
var ErrDamaged = errors.New("the file is damaged; download or copy it again")

// Base is one file of a base.
type Base struct {
	blobstore.File
	// Name is its folder and name, or its Hugging Face reference and name.
	Name string `json:"name"`
	// Path is where it was, if the delta was made for the same machine.
	Path string `json:"path,omitempty"`
	// Result means that it is a model of lockstep, for which other files may stand in.
	Result bool `json:"result,omitempty"`
}

// manifest identifies the whole model, its base files, and the tensors that a delta takes from them.
type manifest struct {
	Model   blobstore.File `json:"model"`
	Base    []Base         `json:"base"`
	Tensors []shared       `json:"tensors"` // by Index
}

// shared is a tensor of the model that is in its base. Its Entry has the name in the model, and otherwise describes the base.
type shared struct {
	safetensors.Entry
	Index   int  `json:"index"`             // among all tensors of the model
	File    int  `json:"file"`              // in manifest.Base
	Widened bool `json:"widened,omitempty"` // the model has it as F32
	// Key and SHA256 identify the tensor as the model has it, if its file is a Result.
	Key    uint32 `json:"key,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
}

// Delta is the header of a delta.
type Delta struct {
	// Model identifies the self-contained file.
	Model blobstore.File
	Base  []Base

	header  []byte   // of the model
	tensors []shared // all of the model; File is -1 for those in the delta
}

// Read reads the header of a file. It returns nil, and no error, unless that is a safetensors file with a manifest.
func Read(f io.ReaderAt, size int64) (*Delta, error) {
	own, metadata, err := safetensors.ReadLayout(f, size)
	text, ok := metadata[metaKey]
	if err != nil || !ok {
		return nil, nil // the reader of a model explains what is wrong with it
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

// merge lays out the model, given the tensors and the metadata of its delta.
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
	if d.header = safetensors.HeaderOf(entries, metadata); size+int64(len(d.header)) != m.Model.Size {
		return nil, fmt.Errorf("it describes a model of %d bytes instead of %d", size+int64(len(d.header)), m.Model.Size)
	}
	return d, nil
}

// inModel returns the tensor as the model has it, except for the offset.
func (t shared) inModel() safetensors.Entry {
	if t.Widened {
		t.DType, t.Size = safetensors.F32, 2*t.Size
	}
	return t.Entry
}

// These limits keep sums of sizes from overflowing.
const maxFiles, maxFileSize = 1 << 12, 1 << 46

// check makes sure that all tensors lie within their files, and that the model is at most a few times their size.
func (m *manifest) check() error {
	invalid := func(f blobstore.File) bool {
		sum, err := hex.DecodeString(f.SHA256)
		return err != nil || len(sum) != 32 || f.Size <= 0 || f.Size > maxFileSize
	}
	if invalid(m.Model) || len(m.Base) == 0 || len(m.Base) > maxFiles {
		return errors.New("it names no model or no base")
	}
	for i, b := range m.Base {
		if invalid(b.File) || slices.ContainsFunc(m.Base[:i], func(other Base) bool { return other.SHA256 == b.SHA256 }) {
			return fmt.Errorf("base file %d has an invalid checksum or size", i)
		}
	}
	used := make([]int64, len(m.Base))
	for _, t := range m.Tensors {
		if t.File < 0 || t.File >= len(m.Base) || t.Check() != nil || t.Widened && !narrow(t.DType) {
			return fmt.Errorf("tensor %q has an invalid file, type or shape", t.Name)
		}
		size := m.Base[t.File].Size
		if used[t.File] += t.Size; t.Offset < 0 || t.Offset > size-t.Size || used[t.File] > maxUses*size {
			return fmt.Errorf("tensor %q lies outside its base file", t.Name)
		}
	}
	return nil
}

// narrow reports whether safetensors.Widen takes a type.
func narrow(t safetensors.DType) bool { return t == safetensors.F16 || t == safetensors.BF16 }

// Names returns the names of all tensors of the model.
func (d *Delta) Names() (names []string) {
	for _, t := range d.tensors {
		names = append(names, t.Name)
	}
	return names
}
