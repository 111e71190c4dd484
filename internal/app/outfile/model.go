package outfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// ModelSuffix ends the name of a model file.
const ModelSuffix = ".safetensors"

// DefaultModel returns NAME.safetensors, or another name if that is the file that the job starts from.
func DefaultModel(name string, spec *job.Spec, root string, warn io.Writer) string {
	file := name + ModelSuffix
	out, err := os.Stat(file)
	if err != nil || spec.Start.Weights == "" {
		return file
	}
	if start, err := os.Stat(spec.Start.Scope.Path(root, spec.Start.Weights)); err != nil || !digest.SameFile(out, start) {
		return file
	}
	other := name + "-continued" + ModelSuffix
	fmt.Fprintf(warn, "the job starts from %s, so its model will be %s; --out %[1]s replaces the file\n", file, other)
	return other
}

// CheckModel says early that the file for a model cannot be written.
func CheckModel(ctx context.Context, path string) error {
	if !remote.Is(path) {
		return Check(path)
	}
	if err := remote.Try(ctx, path); err != nil {
		return usererr.Usage(fmt.Errorf("write %w", err))
	}
	return nil
}

// Downloader has the models of jobs. *client.Client is one.
type Downloader interface {
	Download(ctx context.Context, id string, w io.Writer) error
}

// Download writes the model of a job to a file, or to an address of S3. If that fails, there is
// no incomplete file.
func Download(ctx context.Context, c Downloader, id, path string) error {
	return DownloadAnd(ctx, c, id, path, func(io.Reader) {})
}

// DownloadAnd is Download. It then calls use with the model, if path is a regular file and still the one that it wrote.
func DownloadAnd(ctx context.Context, c Downloader, id, path string, use func(model io.Reader)) error {
	var written os.FileInfo
	err := WriteModel(ctx, path, func(w io.Writer) error {
		f, ok := w.(*os.File)
		if ok && !remote.Is(path) {
			written, _ = f.Stat() // without it, use is not called
		}
		if err := c.Download(ctx, id, w); err != nil {
			return fmt.Errorf("model of job %s: %w", id, err)
		}
		if written != nil && written.Mode().IsRegular() {
			return spareBase(f, path)
		}
		return nil
	})
	if err != nil || written == nil || !written.Mode().IsRegular() {
		return err
	}
	if f, err := os.Open(path); err == nil {
		defer f.Close() // read only: nothing can be lost
		if now, err := f.Stat(); err == nil && os.SameFile(now, written) {
			use(f)
		}
	}
	return nil
}

// WriteModel is download for the model that a function writes.
func WriteModel(ctx context.Context, path string, model func(io.Writer) error) (err error) {
	if !remote.Is(path) {
		return Replace(path, model)
	}
	f, err := os.CreateTemp("", "lockstep-*.safetensors")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	if err := model(f); err != nil {
		return err
	}
	return remote.Put(ctx, path, f)
}
