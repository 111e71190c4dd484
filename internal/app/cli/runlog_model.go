package cli

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// keepModel downloads the model of a job into the run's folder. It returns the file, or "" if
// there is none.
func (k *runLog) keepModel(ctx context.Context, c *client.Client, id string) string {
	if k.recorder == nil || ctx.Err() != nil {
		return ""
	}
	if err := download(ctx, c, id, k.recorder.ModelPath()); err != nil {
		fmt.Fprintf(k.warn, "lockstep: warning: this run has no copy of its model: %v\n", err)
		return ""
	}
	return k.recorder.ModelPath()
}

// rescueModel returns a hint that says where the model is after --out could not be written, or "".
// If the run has no copy either, as on a full disk, it keeps the cluster's directory.
func rescueModel(runCopy string, cluster *localcluster.Cluster, digest string) (hint string) {
	if runCopy != "" {
		return fmt.Sprintf("the model is still in %s; copy it from there", runCopy)
	}
	_ = filepath.WalkDir(cluster.Dir(), func(path string, _ fs.DirEntry, _ error) error { // skips what it cannot read
		if !hasDigest(path, digest) {
			return nil
		}
		cluster.Keep()
		hint = fmt.Sprintf("the model is still in %s; copy it to another place, then remove %s", path, cluster.Dir())
		return fs.SkipAll
	})
	return hint
}

// describeModel names the model file of a run, and says so if the file no longer holds that model.
func describeModel(r *runs.Run) string {
	if r.Model == "" || remote.Is(r.Model) || hasDigest(r.Model, r.Job.WeightsSHA256) {
		return dash(r.Model)
	}
	return r.Model + " (overwritten or removed since this run)"
}

// hasDigest reports whether path is a regular file with this hex SHA-256 digest.
func hasDigest(path, digest string) bool {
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
