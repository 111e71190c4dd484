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
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// copies tracks the progress and the results of this node's attempts to copy files from other machines.
type copies struct {
	advances atomic.Int64 // advances counts the chunks that were received or verified.

	mu   sync.Mutex
	last map[string]error // last holds the result of the latest attempt, keyed by the hash of a file or the id of an upload.
}

func (c *copies) counting(ctx context.Context) context.Context {
	return progress.With(ctx, func(string, int64, int64) { c.advances.Add(1) })
}

// attempt makes one attempt to copy files by calling the given function, and records the result under the given file
// hash or upload id. The previous failure is cleared as soon as the new attempt makes steady progress.
func (c *copies) attempt(ctx context.Context, key string, fetch func(context.Context) error) error {
	var once sync.Once
	began := time.Now()
	err := fetch(progress.With(ctx, func(string, int64, int64) {
		// Progress in the first moments does not count, because the attempt may be about to fail again.
		if time.Since(began) > copyEvery {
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

// wanted describes something that every coordinator should store: a checkpoint, a model file, a large job file or
// manifest, or a file list with all of its files.
type wanted struct {
	key          string // key is the hash of the file, or the id of the file list.
	name         string // name identifies the job or dataset that needs the files.
	files, bytes int64
	request      *pb.ReplicateRequest
	// renewable is true if losing the files would only cost time. That applies to shards, and to the checkpoints of
	// running jobs. precious is true if the files cannot be recreated cheaply. That applies to named datasets, and to
	// models that are not already known to be lost.
	renewable, precious bool
}

// wanted lists all files that the replicated state refers to. A file that several jobs or datasets need is listed once
// for each of them.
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
	// Iterate backwards, so that named datasets come first. If a job uses the same files, Backlog counts only the first
	// entry, and only the dataset's entry has a size.
	for _, n := range slices.Backward(s.data.needs()) {
		all = append(all, wanted{key: n.root, name: cmp.Or(n.job, n.ref), files: max(n.files, 1), bytes: n.bytes, renewable: n.shards,
			precious: n.job == "", request: &pb.ReplicateRequest{DataRoot: n.root}})
	}
	return all
}

// Backlog returns what this node still has to copy from the other coordinators, or nil if it has everything. To notice
// deleted files, it lists the files on disk unless there are too many. It does not read their content.
func (s *Store) Backlog() *pb.Backlog {
	// Listing more files than this would delay the response. A larger store is inspected only periodically, by Run.
	const maxInspected = 100_000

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
