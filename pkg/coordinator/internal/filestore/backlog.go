package filestore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// copies records how copying from other machines goes.
type copies struct {
	advances atomic.Int64 // chunks received or verified

	mu   sync.Mutex
	last map[string]error // the result of the last attempt, by the hash of a file or the id of an upload
}

func (c *copies) counting(ctx context.Context) context.Context {
	return progress.With(ctx, func(string, int64, int64) { c.advances.Add(1) })
}

// attempt runs one attempt to copy, and notes its result. The last failure no longer counts once this one advances.
func (c *copies) attempt(ctx context.Context, key string, fetch func(context.Context) error) error {
	var once sync.Once
	began := time.Now()
	err := fetch(progress.With(ctx, func(string, int64, int64) {
		if time.Since(began) > copyEvery { // and does not just fail again
			once.Do(func() { c.forget(func(other string) bool { return other == key }) })
		}
	}))
	c.note(key, err)
	return err
}

func (c *copies) note(key string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil {
		c.last = map[string]error{}
	}
	c.last[key] = err
}

func (c *copies) result(key string) (tried bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	err, tried = c.last[key]
	return tried, err
}

func (c *copies) forget(unneeded func(key string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.last, func(key string, _ error) bool { return unneeded(key) })
}

// wanted is a checkpoint, a file of a model, a text, or a list with its files, that every coordinator should have.
type wanted struct {
	key          string // as in copies
	name         string // of the job or dataset that needs it
	files, bytes int64
	request      *pb.ReplicateRequest
	// renewable is set for shards and the checkpoints of running jobs, and precious for datasets and for models
	// that are not known to be lost.
	renewable, precious bool
}

// wanted lists what the state names. What several need is listed for each.
func (s *Store) wanted() (all []wanted) {
	for _, j := range s.allJobs() {
		for i, b := range j.Blobs() {
			model := i < len(j.ModelBlobs())
			all = append(all, wanted{key: b.SHA256, name: j.ID, files: 1, bytes: b.Size, renewable: !model && j.Phase == cluster.Running,
				precious: model && !j.ModelLost, request: &pb.ReplicateRequest{JobId: j.ID, File: blobstore.File(b).Part()}})
		}
	}
	for _, t := range textsOf(s.allJobs(), s.searches()) {
		all = append(all, wanted{key: t.SHA256, name: t.id, files: 1, bytes: t.Size,
			request: &pb.ReplicateRequest{JobId: textLease + t.id, File: blobstore.File(t.Blob).Part()}})
	}
	for _, n := range slices.Backward(s.data.needs()) { // datasets first, whose sizes are known
		all = append(all, wanted{key: n.root, name: cmp.Or(n.job, n.ref), files: max(n.files, 1), bytes: n.bytes, renewable: n.shards,
			precious: n.job == "", request: &pb.ReplicateRequest{DataRoot: n.root}})
	}
	return all
}

// Backlog returns what this node has yet to copy from the other coordinators, or nil. It lists the files on the disk, unless
// they are too many, but does not read them.
func (s *Store) Backlog() *pb.Backlog {
	const maxInspected = 100_000 // more would delay the answer; Run inspects them

	if s.Blobs.Count() <= maxInspected {
		s.data.inspect()
	}
	if len(s.conf.Group.Members()) < 2 {
		return nil
	}
	b, counted := &pb.Backlog{Progress: s.copies.advances.Load()}, map[string]bool{}
	for _, w := range s.wanted() {
		tried, err := s.copies.result(w.key)
		here := tried && err == nil
		if w.request.File != nil {
			here = s.Blobs.Keeps(blobstore.File{SHA256: w.key, Size: w.bytes})
		}
		if here || w.renewable || errors.Is(err, blobstore.ErrLost) {
			continue
		}
		if !counted[w.key] {
			counted[w.key], b.Files, b.Bytes = true, b.Files+w.files, b.Bytes+w.bytes
		}
		if len(b.Names) < maxSuggested && !slices.Contains(b.Names, w.name) {
			b.Names = append(b.Names, w.name)
		}
		if err != nil {
			b.Problem = err.Error()
		}
	}
	if b.Files == 0 {
		return nil
	}
	return b
}
