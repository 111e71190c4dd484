package outfile

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// From returns a Downloader that fetches models from a cluster. If withoutBase is true, it leaves out the frozen
// weights that the model shares with the files that training started from. Otherwise it downloads the whole model, but
// first looks for a copy in the given cache directory on this machine. An empty cache path disables that lookup.
func From(c *client.Client, cache string, withoutBase bool) Downloader {
	if withoutBase {
		return deltas{c}
	}
	if cache != "" {
		return localFirst{c, datacache.Dir(cache)}
	}
	return c
}

type deltas struct{ client *client.Client }

func (d deltas) Download(ctx context.Context, id string, w io.Writer) error {
	return d.client.DownloadWithoutBase(ctx, id, w)
}

func errOwnBase(path string) error {
	return usererr.Usage(fmt.Errorf("cannot overwrite %s: it holds the frozen base weights, which a model saved with --without-base "+
		"still needs. Name another file with --out, or leave out --without-base", path))
}

// CheckBase returns an error if the output path is one of the model's base weight files. A model that is written with
// --without-base needs those files, so it must not replace them. Call CheckBase before training, to fail early.
func CheckBase(path string, sources delta.Sources) error {
	out, err := os.Stat(path)
	for _, b := range sources.Files {
		if base, absent := os.Stat(b.Path); err == nil && absent == nil && digest.SameFile(out, base) {
			return errOwnBase(path)
		}
	}
	return nil
}

// checkNotOwnBase returns an error if the downloaded model would replace one of the base weight files that it depends
// on.
func checkNotOwnBase(model *os.File, path string) error {
	info, err := model.Stat()
	if err != nil {
		return err
	}
	d, err := delta.Read(model, info.Size())
	if d == nil {
		return err
	}
	for _, b := range d.Base {
		if f, err := b.Open(nil, path); err == nil {
			_ = f.Close() // Ignore the error: the file was only read, so no data can be lost.
			return errOwnBase(path)
		}
	}
	return nil
}

// NoteBase prints which base weight files are needed to use a model that was written with --without-base.
func NoteBase(path string, to io.Writer) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return
	}
	d, _ := delta.Peek(nil, path) // Ignore the error: the file was read successfully a moment ago.
	if d == nil {
		fmt.Fprintf(to, "lockstep: %s was written with all its weights: base weights can be left out only if at least half of the model is unchanged from safetensors files that still exist\n", path)
		return
	}
	for _, b := range d.Base {
		fmt.Fprintf(to, "lockstep: %s needs its base %s (%s, sha256 %.12s)\n", path, b, blobstore.Bytes(b.Size), b.SHA256)
		if b.Result {
			fmt.Fprintln(to, "  or other files with the same frozen weights, such as the published model")
		}
	}
}
