package coordinator

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
)

// locationCache keeps maxCachedLocations results, because the folds or trials of a command can end within moments. Only
// the last one may have more than maxCachedLocationBytes.
const maxCachedLocations, maxCachedLocationBytes = 16, 2 << 20

// locationCache holds the last results of withLocations, for which the command and every coordinator ask.
type locationCache struct {
	lock    chan struct{} // is full while results are read or made
	results []cachedLocations
}

type cachedLocations struct {
	job           string
	before, after []byte
}

// of returns what locate makes of a job's examination.
func (p *locationCache) of(ctx context.Context, job string, examination []byte, locate func() ([]byte, error)) ([]byte, error) {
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

// withLocations adds to an examination that a worker made from shards where its worst predictions are in the
// data files. If those cannot be read in time, the predictions keep their numbers in the split.
func (l *leader) withLocations(ctx context.Context, j *cluster.Job, examination []byte) []byte {
	var found struct{ Worst []json.RawMessage }
	if j.Shards == "" || json.Unmarshal(examination, &found) != nil || len(found.Worst) == 0 {
		return examination
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	located, err := l.locations.of(ctx, j.Key, examination, func() ([]byte, error) { return l.c.locate(ctx, j, examination) })
	if err != nil {
		l.log.Warn("cannot find the worst predictions in the data files", zap.String("job", j.ID), zap.Error(err))
		return examination
	}
	return located
}

func (c *Coordinator) locate(ctx context.Context, j *cluster.Job, examination []byte) ([]byte, error) {
	e := intake.Examined{Examination: examination, Spec: j.Spec, Root: j.DataRoot, Files: c.filesFor(auth.UserOf(ctx).Role),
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
		tree, err := c.files.Blobs.Open(ctx, j.DataRoot)
		if err != nil {
			return nil, err
		}
		defer tree.Close() // it only has links to the files
		e.Root, e.Files = tree.Root, intake.Files{Tree: tree.Dir(), List: tree.List}
	}
	return c.intake.Locate(ctx, e)
}
