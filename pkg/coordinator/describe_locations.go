package coordinator

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
)

// maxCachedLocations is the number of results that a locationCache keeps. One is not enough, because the
// cross-validation folds or search trials of one command can finish almost at once. A result larger than
// maxCachedLocationBytes is kept only until the next result is added.
const maxCachedLocations, maxCachedLocationBytes = 16, 2 << 20

// locationCache caches the latest model evaluations to which withLocations has added the source file locations of the
// worst predictions. When a job finishes, the user's command and every coordinator all request the same evaluation.
type locationCache struct {
	lock    chan struct{} // lock is a mutex whose wait can be canceled. It is held while cache entries are read or computed.
	results []cachedLocations
}

type cachedLocations struct {
	job           string
	before, after []byte
}

// get returns a job's model evaluation (examination) with source file locations added to its worst predictions. On a
// cache miss, it calls the function locate to add them, and caches the result.
func (p *locationCache) get(ctx context.Context, job string, examination []byte, locate func() ([]byte, error)) ([]byte, error) {
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for _, r := range p.results {
		if r.job == job && bytes.Equal(r.before, examination) {
			return r.after, nil
		}
	}
	located, err := locate()
	if err == nil {
		small := slices.DeleteFunc(p.results, func(r cachedLocations) bool { return len(r.before)+len(r.after) > maxCachedLocationBytes })
		p.results = append(slices.Delete(small, 0, max(0, len(small)+1-maxCachedLocations)), cachedLocations{job, examination, located})
	}
	return located, err
}

// withLocations adds source file locations to the worst predictions in a model's evaluation (examination). The worker
// that evaluated the model read only shards, so it could identify a record only by its index in the split. If the
// source files cannot be read in time, the examination is returned unchanged.
func (l *leader) withLocations(ctx context.Context, j *cluster.Job, examination []byte) []byte {
	var found struct{ Worst []json.RawMessage }
	if j.Shards == "" || json.Unmarshal(examination, &found) != nil || len(found.Worst) == 0 {
		return examination
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	located, err := l.locations.get(ctx, j.Key, examination, func() ([]byte, error) { return l.c.locate(ctx, j, examination) })
	if err != nil {
		l.log.Warn("cannot look up where the records with the worst predictions are in the data files, so they are listed without "+
			"their locations", zap.String("job", j.ID), zap.Error(err))
		return examination
	}
	return located
}

func (c *Coordinator) locate(ctx context.Context, j *cluster.Job, examination []byte) ([]byte, error) {
	e := intake.Examined{Examination: examination, Spec: j.Spec, Root: j.DataRoot, Files: c.filesFor(auth.UserOf(ctx).Role),
		Cache: c.conf.preparedDir(), Threads: c.conf.Threads}
	// Find the manifest of the split on which the model was evaluated. That is the test split if there is one,
	// otherwise the validation split, and otherwise the training split.
	for _, m := range [][]byte{j.TrainManifest, j.ValidationManifest, j.TestManifest} {
		if len(m) > 0 {
			e.Manifest = m
		}
	}
	if blobstore.IsID(j.DataRoot) {
		// Do not wait for missing files, because evicted files will not come back.
		if err := c.files.Fetch(ctx, j.DataRoot, 0); err != nil {
			return nil, err
		}
		// The files are not verified, because they only supply the rows and file names that the web UI displays.
		tree, err := c.files.Blobs.Open(ctx, j.DataRoot)
		if err != nil {
			return nil, err
		}
		defer tree.Close() // Ignore the error: the tree contains only links to the files.
		e.Root, e.Files = tree.Root, intake.Files{Tree: tree.Dir(), List: tree.List}
	}
	return c.intake.Locate(ctx, e)
}
