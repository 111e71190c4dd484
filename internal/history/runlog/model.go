package runlog

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
)

// Download writes a job's model to the given output path, and saves a copy in the folder that records this training
// run. It tries to save the copy even if writing the output fails. It returns the path of the copy, or "" if there is
// none.
func (k *Log) Download(ctx context.Context, c outfile.Downloader, id, out string) (kept string, err error) {
	if k.Recorder == nil {
		return "", outfile.Download(ctx, c, id, out)
	}
	err = outfile.DownloadAnd(ctx, c, id, out, func(model io.Reader) {
		failed := outfile.Replace(k.Recorder.ModelPath(), func(w io.Writer) error {
			// On file systems that support reflinks, this shares the blocks instead of copying them.
			_, err := io.Copy(w, model)
			return err
		})
		if failed == nil {
			kept = k.Recorder.ModelPath()
		}
	})
	if kept == "" && ctx.Err() == nil {
		kept = k.downloadCopy(ctx, c, id)
	}
	return kept, err
}

// downloadCopy downloads a job's model into the run's folder, and returns its path. If that fails, it prints a warning
// and returns "".
func (k *Log) downloadCopy(ctx context.Context, c outfile.Downloader, id string) string {
	if err := outfile.Download(ctx, c, id, k.Recorder.ModelPath()); err != nil {
		fmt.Fprintf(k.warn, "lockstep: warning: this run has no copy of its model: %v\n", err)
		return ""
	}
	return k.Recorder.ModelPath()
}

// HasDigest reports whether path is a regular file that holds the model with the given hex SHA-256. The file may also
// hold that model as a delta, without its base weights.
func HasDigest(path, sum string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	if d, _ := delta.Peek(nil, path); d != nil {
		return d.Model.SHA256 == sum
	}
	d, err := digest.OfPath(context.Background(), os.Open, path, nil)
	return err == nil && d.SHA256 == sum
}
