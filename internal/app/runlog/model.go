package runlog

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// KeepModel downloads the model of a job into the run's folder. It returns the file, or "" if
// there is none.
func (k *Log) KeepModel(ctx context.Context, c *client.Client, id string) string {
	if k.Recorder == nil || ctx.Err() != nil {
		return ""
	}
	if err := outfile.Download(ctx, c, id, k.Recorder.ModelPath()); err != nil {
		fmt.Fprintf(k.warn, "lockstep: warning: this run has no copy of its model: %v\n", err)
		return ""
	}
	return k.Recorder.ModelPath()
}

// HasDigest reports whether path is a regular file with this hex SHA-256 digest.
func HasDigest(path, digest string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return err == nil && hex.EncodeToString(h.Sum(nil)) == digest
}
