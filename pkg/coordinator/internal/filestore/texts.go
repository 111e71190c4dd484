package filestore

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A "text" is a job file, the description of a network, a data manifest, or the request of a search. Small texts are
// kept in the replicated state. Large texts are stored as files, like models, and the state holds only their hashes
// (cluster.Texts). Jobs with identical texts share the files.

const (
	// maxInline is the size in bytes up to which a job file or manifest is kept in the replicated state itself.
	maxInline = 32 << 10
	// textBatch is the maximum number of job files and manifests in one replication request.
	textBatch = 64
	// textLease is the prefix of the leases that protect large job files and manifests from deletion until they are
	// committed. A replication request for these files carries the lease's name in its JobId field, because the job may
	// not exist yet.
	textLease = "texts/"
)

// textWriter stores large job files and manifests, and replicates them in batches. The files are protected for
// leaseTime after the last one was added. After that, they are kept only if the replicated state refers to them.
type textWriter struct {
	*Store
	lease   string
	pending []cluster.Blob // pending lists the files that are stored on this node but not replicated yet.
}

func (s *Store) newTextWriter() *textWriter {
	return &textWriter{Store: s, lease: textLease + rand.Text()}
}

// add stores one large job file or manifest on this node. The file is only guaranteed to be replicated after flush has
// returned.
func (w *textWriter) add(ctx context.Context, text []byte) (cluster.Blob, error) {
	b := cluster.TextField{Inline: &text, Stored: &cluster.Blob{}}.Blob()
	err := w.outputs.pinTexts(w.lease, []blobstore.File{blobstore.File(b)})
	if err == nil {
		err = w.Blobs.Put(ctx, blobstore.File(b), bytes.NewReader(text))
	}
	if err != nil {
		return b, fmt.Errorf("coordinator %s cannot store a job file: %w", w.conf.ID, err)
	}
	if !slices.Contains(w.pending, b) {
		w.pending = append(w.pending, b)
	}
	if len(w.pending) < textBatch {
		return b, nil
	}
	return b, w.flush(ctx)
}

func (w *textWriter) flush(ctx context.Context) error {
	if len(w.pending) == 0 {
		return nil
	}
	r := &pb.ReplicateRequest{JobId: w.lease, Parts: toParts(w.pending)}
	w.pending = nil
	return w.replicateToVoters(ctx, r)
}

// large returns those of a job's or search's fields whose content exceeds maxInline, and should therefore move from the
// replicated state to the blob store. It filters the slice in place.
func large(fields []cluster.TextField) []cluster.TextField {
	return slices.DeleteFunc(fields, func(f cluster.TextField) bool { return len(*f.Inline) <= maxInline })
}

func inlineBytes(fields []cluster.TextField) (n int64) {
	for _, f := range fields {
		n += int64(len(*f.Inline))
	}
	return n
}

// Propose commits an operation that carries job files or manifests, such as a new job or search. To keep the Raft log
// small, it first replicates the large ones as files, and replaces them in op with their hashes.
func (s *Store) Propose(ctx context.Context, op interface {
	cluster.Op
	TextFields() []cluster.TextField
}) (id string, err error) {
	if job, ok := op.(*cluster.Submit); ok && len(job.TrainManifest) > maxInline {
		job.Recommender = (&cluster.Job{TrainManifest: job.TrainManifest}).HoldsRecords()
	}
	w := s.newTextWriter()
	for _, f := range large(op.TextFields()) {
		*f.Stored, err = w.add(ctx, *f.Inline)
		if err != nil {
			return "", err
		}
		*f.Inline = nil
	}
	if err := w.flush(ctx); err != nil {
		return "", err
	}
	return s.conf.Propose(op)
}

// keepMovingTexts periodically moves large job files and manifests, which an earlier release kept in the replicated
// state, into the blob store. It acts only on the leader, and returns when ctx ends.
func (s *Store) keepMovingTexts(ctx context.Context) {
	for wait := inspectEvery; ctxtime.Sleep(ctx, wait) == nil; {
		wait = inspectEvery
		if !s.leads() {
			continue
		}
		if err := s.moveTexts(ctx, s.state(), s.conf.Propose); err != nil && ctx.Err() == nil {
			s.log.Warn("could not move large job files to disk, so they stay in memory for now", zap.Error(err))
			wait = leaseTime
		}
	}
}

// moveTexts replicates, as files, the large job files and manifests that the given state still holds inline. It then
// passes the callback the operations that replace the inline copies with their hashes.
func (s *Store) moveTexts(ctx context.Context, state *cluster.State, apply func(cluster.Op) (string, error)) error {
	inline, size := largeIn(state)
	if size == 0 {
		return nil
	}
	_, promised := s.reserved(&cluster.Submit{}, "")
	if err := s.ensureQuorumRoom(ctx, size+promised); err != nil {
		return err
	}
	w := s.newTextWriter()
	for id, fields := range inline {
		op := &cluster.MoveTexts{Job: id}
		for _, f := range fields {
			b, err := w.add(ctx, *f.Inline)
			if err != nil {
				return err
			}
			op.Blobs = append(op.Blobs, b)
		}
		if err := w.flush(ctx); err != nil {
			return err
		}
		if _, err := apply(op); err != nil && !errors.Is(err, cluster.ErrNotFound) {
			return err
		}
	}
	return nil
}

// largeIn returns the large job files and manifests that are still inline in state, keyed by the id of their job or
// search. It also returns their total size in bytes.
func largeIn(state *cluster.State) (inline map[string][]cluster.TextField, size int64) {
	inline = map[string][]cluster.TextField{}
	add := func(id string, fields []cluster.TextField) {
		fields = large(fields)
		if len(fields) > 0 {
			inline[id], size = fields, size+inlineBytes(fields)
		}
	}
	for _, j := range state.Jobs() {
		add(j.ID, j.TextFields())
	}
	for _, h := range state.Searches() {
		add(h.ID, h.TextFields())
	}
	return inline, size
}

// namedText is a stored job file or manifest, together with the id of a job or search that needs it.
type namedText struct {
	cluster.Blob
	id string
}

// texts lists the stored job files and manifests of the given jobs and of all searches, and the stored requests of all
// submissions.
func (n *node) texts(jobs []*cluster.Job) []namedText {
	all := textsOf(jobs, n.searches())
	for _, u := range read(n, (*cluster.State).Submissions) {
		if u.StoredRequest != (cluster.Blob{}) {
			all = append(all, namedText{u.StoredRequest, u.ID})
		}
	}
	return all
}

// textsOf lists the stored job files and manifests of the given jobs and searches. A shared file is listed once for
// each job or search that needs it.
func textsOf(jobs []*cluster.Job, searches []*cluster.Search) (all []namedText) {
	for _, j := range jobs {
		for _, b := range j.Texts.Blobs() {
			all = append(all, namedText{b, j.ID})
		}
	}
	for _, h := range searches {
		for _, b := range h.Texts.Blobs() {
			all = append(all, namedText{b, h.ID})
		}
	}
	return all
}
