package mixedprobe

import (
	"cmp"
	"context"
	"io"
	"io/fs"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// watchedFiles wraps a model's folder so that reading its files reports progress, and fails once the context is
// canceled.
type watchedFiles struct {
	ctx    context.Context
	folder fs.FS
	opened []fs.File
}

// hashes is an optional interface of a folder that caches the digests of its files.
type hashes interface {
	Hasher(names ...string) (content io.Writer, sum func() (string, error))
	KnownHash(names ...string) string
}

// streams opens the requested tensors of the model's backbone for reading piece by piece (see
// [pretrained.Folder.Streams]). It also returns the checksum of the weights. The tensors can be read until w.close is
// called.
func (w *watchedFiles) streams(config pretrained.Config, want []nn.Tensor) ([]nn.Tensor, string, error) {
	var files fs.FS = w
	if known, ok := w.folder.(hashes); ok {
		files = struct {
			fs.FS
			hashes
		}{w, known}
	}
	folder, err := pretrained.Open(files)
	if err != nil {
		return nil, "", err
	}

	// If the model is an adapter, build it with the adapter's own options, so that it is not merged into the base
	// weights. Merging would load each whole matrix in every pass. The probe therefore measures the model without its
	// adapter, except in layers that have their own rank or alpha.
	options, _ := folder.AdapterOptions()
	options.Output, options.Mode = pretrained.Hidden, cmp.Or(options.Mode, pretrained.Full)
	n, err := pretrained.Build(config, options)
	if err != nil {
		return nil, "", err
	}
	return folder.Streams(n, want)
}

// Open implements fs.FS.
func (w *watchedFiles) Open(name string) (fs.File, error) {
	file, err := w.folder.Open(name)
	if err != nil {
		return nil, err
	}
	w.opened = append(w.opened, file)

	if file, ok := file.(randomAccess); ok {
		return watchedFile{file, w.ctx}, nil
	}
	return file, nil
}

func (w *watchedFiles) close() {
	for _, file := range w.opened {
		_ = file.Close() // Ignore the error: the file was only read, and may already be closed.
	}
}

type randomAccess interface {
	fs.File
	safetensors.File
}

type watchedFile struct {
	randomAccess
	ctx context.Context
}

func (f watchedFile) Read(p []byte) (int, error) {
	if err := f.advance(); err != nil {
		return 0, err
	}
	return f.randomAccess.Read(p)
}

func (f watchedFile) ReadAt(p []byte, at int64) (int, error) {
	if err := f.advance(); err != nil {
		return 0, err
	}
	return f.randomAccess.ReadAt(p, at)
}

func (f watchedFile) advance() error {
	progress.Advance(f.ctx)
	return context.Cause(f.ctx)
}
