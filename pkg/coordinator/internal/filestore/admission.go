package filestore

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// To admit an upload means to reserve disk space for its files before they arrive. Every node admits the uploads of the
// submissions in the replicated state, so these reservations survive a change of leader. Other uploads, such as those
// for datasets and those from clients of earlier releases, are admitted only on the node that checked them. Their
// reservations expire blobstore.UploadGrace after the last byte has arrived.

// retryFitAfter is how long to wait before checking again whether an upload fits on this node. It is far below
// blobstore.UploadGrace, so that a reservation made by AdmitUpload is renewed before it expires.
const retryFitAfter = 10 * time.Second

type admission struct {
	// checking is a semaphore that serializes the space checks of uploads, so that each check counts the uploads
	// admitted before it.
	checking chan struct{}

	mu        sync.Mutex              // guards submitted
	submitted map[string]submittedUse // submitted is keyed by the id of the upload's file list.
}

type submittedUse struct {
	// fits is set once the upload is known to fit on this node. Each node checks that itself, so that a node with a
	// smaller disk is not overfilled.
	fits  bool
	tried time.Time // tried is when this node last checked whether the upload fits.
	// checkOnly means that the job is only being validated. Its space stays reserved afterwards, because the client
	// will need the files again.
	checkOnly bool
}

// AdmitUpload reserves disk space for the upload with the given id. It first runs the given function, which is expected
// to call CheckUploadRoom, and reserves nothing if that function returns an error.
func (s *Store) AdmitUpload(ctx context.Context, id string, check func() error) error {
	select {
	case s.admission.checking <- struct{}{}:
		defer func() { <-s.admission.checking }()
	case <-ctx.Done():
		return ctx.Err()
	}

	s.AdmitSubmitted(ctx)
	err := check()
	if err == nil {
		s.Blobs.Admit(id)
	}
	return err
}

// AdmitSubmitted updates this node's disk space reservations to match the pending job submissions. It reserves space
// for each upload whose file list has arrived, and releases the space of submissions that have ended.
func (s *Store) AdmitSubmitted(ctx context.Context) {
	s.admission.mu.Lock()
	defer s.admission.mu.Unlock()

	now := map[string]submittedUse{}
	for _, u := range s.uploading() {
		use := s.admission.submitted[u.Upload]
		use.checkOnly = u.CheckOnly
		now[u.Upload] = use
	}
	for id, use := range s.admission.submitted {
		if _, stillPending := now[id]; !stillPending && !use.checkOnly {
			s.Blobs.Dismiss(id)
		}
	}

	for id, use := range now {
		if !use.fits && time.Since(use.tried) >= retryFitAfter {
			fits, known := s.hasRoomFor(ctx, id)
			use.fits = fits
			if known {
				use.tried = time.Now()
			}
			now[id] = use
		}
		if use.fits {
			s.Blobs.Admit(id)
		}
	}
	s.admission.submitted = now
}

// hasRoomFor reports whether the files of an upload fit on this node. The second result is false if that cannot be
// determined, because this node does not have the upload's file list yet.
func (s *Store) hasRoomFor(ctx context.Context, id string) (fits, known bool) {
	file, err := blobstore.ListFile(id)
	if err != nil || !s.Blobs.HasFile(file) {
		return false, false
	}
	list, err := s.Blobs.FetchList(ctx, id, nil, 0)
	if err != nil {
		return false, false
	}

	fresh, need := s.Blobs.Unreserved(list)
	admitted, _ := s.Blobs.Admitted(fresh)
	return need <= admitted || need-admitted <= s.Blobs.Room(), true
}

// uploading returns the submissions that have an upload and have not ended.
func (s *Store) uploading() (all []*cluster.Submission) {
	for _, u := range read(s.node, (*cluster.State).Submissions) {
		if u.Upload != "" && !u.Phase.Ended() {
			all = append(all, u)
		}
	}
	return all
}

// followSubmissions periodically fetches the file lists of pending job submissions, and reserves disk space for their
// uploads. It returns when ctx ends.
func (s *Store) followSubmissions(ctx context.Context) {
	for ctxtime.Sleep(ctx, copyEvery) == nil {
		for _, u := range s.uploading() {
			if file, err := blobstore.ListFile(u.Upload); err == nil && !s.Blobs.HasFile(file) {
				_, _ = s.Blobs.FetchList(ctx, u.Upload, s.sources(nil), 0) // Ignore the error: the next round tries again.
			}
		}
		s.AdmitSubmitted(ctx)
	}
}

// otherUploads returns a sentence for a "store is full" error that states how much space is reserved for uploads in
// progress. It returns "" if that space is negligible.
func (s *Store) otherUploads() string {
	const minReported = 1 << 20 // The threshold is larger than most file lists, so that a list alone is not reported.
	if _, bytes := s.Blobs.Admitted(nil); bytes >= minReported {
		return fmt.Sprintf("Uploads in progress reserve %s, which is released at most %.0f minutes after their clients disconnect. ", blobstore.Bytes(bytes), blobstore.UploadGrace.Minutes())
	}
	return ""
}
