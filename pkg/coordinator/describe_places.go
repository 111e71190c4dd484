package coordinator

import (
	"bytes"
	"context"
	"encoding/json"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// lastPlaces is the last result of withPlaces, for which every coordinator asks.
type lastPlaces struct {
	turn          chan struct{} // is full while the fields below are read or made
	job           string
	before, after []byte
}

// withPlaces adds to an examination that a worker made from shards where its worst predictions are in the
// data files. If those cannot be read in time, the predictions keep their numbers in the split.
func (l *leader) withPlaces(ctx context.Context, j *cluster.Job, examination []byte) []byte {
	var found struct{ Worst []json.RawMessage }
	if j.Shards == "" || json.Unmarshal(examination, &found) != nil || len(found.Worst) == 0 {
		return examination
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	last := &l.places
	select {
	case last.turn <- struct{}{}:
		defer func() { <-last.turn }()
	case <-ctx.Done():
		return examination
	}
	if last.job != j.Key || !bytes.Equal(last.before, examination) {
		located, err := l.c.locate(ctx, j, examination)
		if err != nil {
			l.log.Warn("cannot find the worst predictions in the data files", zap.String("job", j.ID), zap.Error(err))
			return examination
		}
		last.job, last.before, last.after = j.Key, examination, located
	}
	return last.after
}

func (c *Coordinator) locate(ctx context.Context, j *cluster.Job, examination []byte) ([]byte, error) {
	e := intake.Examined{Examination: examination, Spec: j.Spec, Root: j.DataRoot, Files: c.filesFor(userOf(ctx).Role),
		Cache: c.conf.preparedDir(), Threads: c.conf.Threads}
	for _, m := range [][]byte{j.TrainManifest, j.ValidationManifest, j.TestManifest} { // the last is examined
		if len(m) > 0 {
			e.Manifest = m
		}
	}
	if blobstore.IsID(j.DataRoot) {
		if err := c.files.Fetch(ctx, j.DataRoot, 0); err != nil { // evicted files do not turn up
			return nil, err
		}
		tree, err := c.files.Blobs.Open(j.DataRoot)
		if err != nil {
			return nil, err
		}
		defer tree.Close() // it only has links to the files
		e.Root, e.Files = tree.Root, intake.Files{Tree: tree.Dir()}
	}
	return c.intake.Locate(ctx, e)
}
