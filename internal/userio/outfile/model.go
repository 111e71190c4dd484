package outfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// ModelSuffix is the file extension of a model file.
const ModelSuffix = ".safetensors"

// DefaultModel returns the default path for a job's model, NAME.safetensors. If that file holds the job's initial
// weights, it returns NAME-continued.safetensors instead, and prints a note.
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

// CheckModel returns an error if a model could not be written to path, which may be a local file or an S3 URL. Call it
// before training, to fail early.
func CheckModel(ctx context.Context, path string) error {
	if !remote.Is(path) {
		return Check(path)
	}
	if err := remote.Try(ctx, path); err != nil {
		return usererr.Usage(fmt.Errorf("cannot write %w", err))
	}
	return nil
}

// Downloader downloads the trained model of a job. *client.Client implements it.
type Downloader interface {
	Download(ctx context.Context, id string, w io.Writer) error
}

// Download writes a job's model to a local file or an S3 URL. If it fails, it leaves no incomplete file behind.
func Download(ctx context.Context, c Downloader, id, path string) error {
	return DownloadAnd(ctx, c, id, path, func(io.Reader) {})
}

// DownloadAnd is like [Download], but afterwards passes the downloaded model to the callback. It skips the callback if
// path is not a regular file, or if something else has replaced the file in the meantime.
func DownloadAnd(ctx context.Context, c Downloader, id, path string, use func(model io.Reader)) error {
	var written os.FileInfo
	err := WriteModel(ctx, path, func(w io.Writer) error {
		f, ok := w.(*os.File)
		if ok && !remote.Is(path) {
			written, _ = f.Stat() // Ignore the error: without the file's identity, the callback is skipped.
		}
		if err := c.Download(ctx, id, w); err != nil {
			return fmt.Errorf("download the model of job %s: %w", id, err)
		}
		if written != nil && written.Mode().IsRegular() {
			return checkNotOwnBase(f, path)
		}
		return nil
	})
	if err != nil || written == nil || !written.Mode().IsRegular() {
		return err
	}
	if f, err := os.Open(path); err == nil {
		defer f.Close() // The file is only read, so the error from Close does not matter.
		if now, err := f.Stat(); err == nil && os.SameFile(now, written) {
			use(f)
		}
	}
	return nil
}

// WriteModel atomically writes a model to a local file or an S3 URL. The given function produces the model's bytes.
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
