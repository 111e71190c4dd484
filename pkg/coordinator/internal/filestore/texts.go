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
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Texts are job files, descriptions of networks, manifests, and requests of searches. The large ones are stored like
// models, and the state only names them (cluster.Texts). Jobs with equal texts share them.

const (
	// maxInline is the size of the largest text that stays in the state.
	maxInline = 32 << 10
	// textBatch is the number of texts in one request to replicate.
	textBatch = 64
	// textLease begins the JobId of such a request, which names a lease: the jobs may not exist yet.
	textLease = "texts/"
)

// textWriter makes texts durable. They are kept for leaseTime after the last one, and then only if the state names them.
type textWriter struct {
	*Store
	lease   string
	pending []cluster.Blob // only this node has them
}

func (s *Store) newTextWriter() *textWriter {
	return &textWriter{Store: s, lease: textLease + rand.Text()}
}

// add stores a text. It is durable after flush.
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

// large returns those of some fields that belong into the store, but are not there.
func large(fields []cluster.TextField) []cluster.TextField {
	return slices.DeleteFunc(fields, func(f cluster.TextField) bool { return len(*f.Inline) <= maxInline })
}

func inlineBytes(fields []cluster.TextField) (n int64) {
	for _, f := range fields {
		n += int64(len(*f.Inline))
	}
	return n
}

// Propose makes the large texts of a job or a search durable, replaces them by their hashes, and proposes it.
func (s *Store) Propose(ctx context.Context, op interface {
	cluster.Op
	TextFields() []cluster.TextField
}) (id string, err error) {
	if job, ok := op.(*cluster.Submit); ok && len(job.TrainManifest) > maxInline {
		job.Recommender = (&cluster.Job{TrainManifest: job.TrainManifest}).HoldsRecords()
	}
	w := s.newTextWriter()
	for _, f := range large(op.TextFields()) {
		if *f.Stored, err = w.add(ctx, *f.Inline); err != nil {
			return "", err
		}
		*f.Inline = nil
	}
	if err := w.flush(ctx); err != nil {
		return "", err
	}
	return s.conf.Propose(op)
}

// keepMovingTexts lets the leader store the large texts that an earlier release has left in the state, until ctx ends.
func (s *Store) keepMovingTexts(ctx context.Context) {
	for wait := inspectEvery; ctxtime.Sleep(ctx, wait) == nil; {
		wait = inspectEvery
		if !s.leads() {
			continue
		}
		if err := s.moveTexts(ctx, s.state(), s.conf.Propose); err != nil && ctx.Err() == nil {
			s.log.Warn("large job files stay in memory for now", zap.Error(err))
			wait = leaseTime
		}
	}
}

// moveTexts makes the large texts in a state durable, and applies the operations that drop them there.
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

// largeIn returns the large texts in a state, by the id of their job or search, and their size.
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

// namedText is a stored text, with the id of a job or search that needs it.
type namedText struct {
	cluster.Blob
	id string
}

// texts is textsOf for all searches, with the requests of the submissions.
func (n *node) texts(jobs []*cluster.Job) []namedText {
	all := textsOf(jobs, n.searches())
	for _, u := range read(n, (*cluster.State).Submissions) {
		if u.StoredRequest != (cluster.Blob{}) {
			all = append(all, namedText{u.StoredRequest, u.ID})
		}
	}
	return all
}

// textsOf lists the stored texts of some jobs and searches. What several need is listed for each.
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
