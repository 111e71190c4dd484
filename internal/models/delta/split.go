package delta

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// minTensor is the smallest tensor, in bytes, that is worth taking from a base file. A smaller tensor takes no more
// space than its entry in the manifest would.
const minTensor = 256

// Parts is a model split into a delta, which holds the changed tensors, and the base files that hold the rest.
type Parts struct {
	Base []Base // Base lists the base files, with their local paths set.

	own      []safetensors.Tensor
	metadata map[string]string
}

// Write writes the delta.
func (p *Parts) Write(w io.Writer) error { return safetensors.Write(w, p.own, p.metadata) }

// Sources lists the files from which a model's frozen weights may have come. If several files contain a tensor, the
// earliest is used.
type Sources struct {
	Scope *pathscope.Scope
	Files []Base // Only the Name and Path of each file need to be set.
	// InPlace selects whether the delta records the local paths of its base files. Without the paths, the delta is
	// identical on all machines.
	InPlace bool
}

// Find implements [Finder]. It looks for the requested base file among the files in Sources.Files.
func (from Sources) Find(b Base) (*os.File, error) {
	for _, s := range from.Files {
		if f, err := b.Open(from.Scope, s.Path); err == nil {
			return f, nil
		}
	}
	return nil, fmt.Errorf("%w: %s", ErrNoBase, b.Name)
}

// Split divides a model into a delta and base files, by searching the source files for tensors with identical content.
// Unreadable files are skipped. The model parameter is the hash and size of the file that safetensors.Write would
// produce from tensors and metadata.
//
// A tensor that was transposed or merged when it was loaded no longer matches its source, so it stays in the delta.
//
// Split returns nil unless the sources contain at least half of the model. A source file is used only if the model
// needs at least a quarter of it, because the whole file must then be kept.
func (from Sources) Split(model blobstore.File, tensors []safetensors.Tensor, metadata map[string]string) (*Parts, error) {
	header, tensors, err := safetensors.Header(tensors, metadata)
	if err != nil {
		return nil, err
	}
	p, m := &Parts{}, manifest{Model: model}
	taken, sharedBytes := map[int]bool{}, int64(0)
	for _, b := range from.Files {
		f, err := from.Scope.Open(b.Path)
		if err != nil {
			continue
		}
		var found []shared
		found, err = source{f}.find(from.Scope, &b, tensors, taken)
		_ = f.Close() // Ignore the error: the file was only read.
		if err != nil || found == nil || slices.ContainsFunc(m.Base, func(other Base) bool { return other.File == b.File }) {
			continue
		}
		for _, t := range found {
			t.File, taken[t.Index] = len(m.Base), true
			m.Tensors, sharedBytes = append(m.Tensors, t), sharedBytes+t.inModel().Size
		}
		p.Base = append(p.Base, b)
		if !from.InPlace {
			b.Path = ""
		}
		m.Base = append(m.Base, b)
	}
	if 2*sharedBytes < model.Size-int64(len(header)) || sharedBytes == 0 {
		return nil, nil
	}
	for i, t := range tensors {
		if !taken[i] {
			p.own = append(p.own, t)
		}
	}
	if err := p.setMetadata(metadata, m, header); err != nil {
		return nil, err
	}
	return p, nil
}

// setMetadata sets the delta's metadata to the model's metadata plus the manifest. It then checks that the delta
// reproduces the model's header exactly, which can fail if some text is not valid UTF-8.
func (p *Parts) setMetadata(metadata map[string]string, m manifest, want []byte) error {
	slices.SortFunc(m.Tensors, func(a, b shared) int { return a.Index - b.Index })
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	p.metadata = map[string]string{metaKey: string(text)}
	maps.Copy(p.metadata, metadata)
	header, own, err := safetensors.Header(p.own, p.metadata)
	if err != nil {
		return err
	}
	size := int64(len(header))
	for _, t := range own {
		size += t.Bytes()
	}
	d, err := Read(bytes.NewReader(header), size)
	if err == nil && (d == nil || !bytes.Equal(d.header, want)) {
		err = errors.New("cannot save the model without its base weights, because its header could not be restored afterwards; " +
			"this is a bug in lockstep")
	}
	return err
}

// source is an open safetensors file that may contain some tensors of a model.
type source struct{ *os.File }

// find returns the model tensors that the source file contains. It skips the tensors whose indices are marked in taken,
// because an earlier file supplies them. It also fills in the file's hash and size in b. It returns nil if the matching
// tensors make up less than a quarter of the file.
func (s source) find(scope *pathscope.Scope, b *Base, tensors []safetensors.Tensor, taken map[int]bool) (found []shared, err error) {
	info, err := s.File.Stat()
	if err != nil {
		return nil, err
	}
	entries, metadata, err := safetensors.ReadLayout(s.File, info.Size())
	if err != nil {
		return nil, err
	}
	candidates, err := s.index(entries)
	if err != nil {
		return nil, err
	}
	b.Result = metadata[jobKey] != ""
	uses, size := map[string]int{}, int64(0)
	for i, t := range tensors {
		if taken[i] || t.Bytes() < minTensor || b.Result && isAdapter(t.Name) {
			continue
		}
		for _, c := range candidates[keyOf(t)] {
			if uses[c.Name] < maxUses && equal(t, c.reader(s.File)) {
				uses[c.Name]++
				c.Name, c.Index = t.Name, i
				if b.Result {
					c.Key, c.SHA256 = keyOf(t).sum(), c.sum(s.File)
				}
				found, size = append(found, c), size+c.Size
				break
			}
		}
	}
	if 4*size < info.Size() {
		return nil, nil
	}
	b.File, err = describeIn(scope, b.Path, s.File, info.Size())
	if now, unknown := s.Stat(); err == nil && (unknown != nil || now.Size() != info.Size() || b.Size != info.Size()) {
		err = safetensors.ErrChanged
	}
	return found, err
}

// key is a cheap fingerprint of a tensor: its type, shape and first bytes. Equal tensors have equal keys, and different
// tensors rarely do.
type key struct {
	dtype safetensors.DType
	shape string
	start [minTensor]byte
}

// index returns the file's tensors grouped by fingerprint. A 16-bit tensor is indexed twice: as stored, and widened to
// F32.
func (s source) index(entries []safetensors.Entry) (map[key][]shared, error) {
	all := map[key][]shared{}
	for _, e := range entries {
		for _, t := range []shared{{Entry: e}, {Entry: e, Widened: true}} {
			if t.inModel().Size < minTensor || t.Widened && !is16BitFloat(e.DType) {
				continue
			}
			k := key{dtype: t.inModel().DType, shape: fmt.Sprint(e.Shape)}
			if n, err := t.reader(s.File).ReadAt(k.start[:], 0); n < minTensor {
				return nil, err
			}
			all[k] = append(all[k], t)
		}
	}
	return all, nil
}

// errEnough makes safetensors.WriteData stop early when the rest of a tensor is not needed.
var errEnough = errors.New("the rest is not needed")

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func keyOf(t safetensors.Tensor) key {
	k, n := key{dtype: t.DType(), shape: fmt.Sprint(t.Shape)}, 0
	// Ignore the error: an unreadable tensor will not compare equal to any other.
	_ = safetensors.WriteData(writerFunc(func(p []byte) (int, error) {
		n += copy(k.start[n:], p)
		if n == minTensor {
			return 0, errEnough
		}
		return len(p), nil
	}), t)
	return k
}

// equal reports whether the reader's content matches the tensor's bytes.
func equal(t safetensors.Tensor, r io.ReaderAt) bool {
	var buffer []byte
	var offset int64
	return safetensors.WriteData(writerFunc(func(p []byte) (int, error) {
		buffer = slices.Grow(buffer[:0], len(p))[:len(p)]
		if n, _ := r.ReadAt(buffer, offset); n < len(p) || !bytes.Equal(buffer, p) {
			return 0, errEnough
		}
		offset += int64(len(p))
		return len(p), nil
	}), t) == nil
}
