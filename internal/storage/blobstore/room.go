package blobstore

import (
	"context"
	"slices"
	"sync"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Unreserved returns the entries of a list that still need capacity in the store, and their total size. That size can
// be compared with [Store.Room]. A file that has already arrived is included too, because Room counts evictable files
// as free space. Only stored files that are pinned or in use are left out.
func (s *Store) Unreserved(l *List) (rest *List, bytes int64) {
	s.mu.Lock()
	keep := s.needed()
	rest = l.clone()
	rest.Files = slices.DeleteFunc(rest.Files, func(e Entry) bool { return (keep[e.SHA256] || s.pins[e.SHA256]) && s.sizes[e.SHA256] == e.Size })
	s.mu.Unlock()

	const maxBytes = 1 << 60 // Cap the sum to prevent overflow, because the sizes come from the sender and are not verified.
	for _, f := range rest.files() {
		bytes = min(bytes+min(f.Size, maxBytes), maxBytes)
	}
	return rest, bytes
}

type jobKey struct{}

// uploadJob describes the job for which an upload is sent.
type uploadJob struct {
	request    *pb.SubmitRequest
	tableBytes func() int64
}

// WithJob returns a context that associates an upload with a job, so that the check for disk space also allows for the
// job's shards.
//
// tableBytes estimates the size of the shards of the job's table. The estimate requires a pass over the table, so it is
// called only if disk space is scarce or if the upload has at least MaxAnnounced files.
//
// With this context, the coordinator does not verify the files that it already has. The caller must therefore send the
// upload again if the job is refused because of missing data.
func WithJob(ctx context.Context, r *pb.SubmitRequest, tableBytes func() int64) context.Context {
	return context.WithValue(ctx, jobKey{}, uploadJob{r, sync.OnceValue(tableBytes)})
}

// RoomRequest builds the request for the Uploads.CheckRoom RPC, leaving its TableBytes field unset. The file list must
// have been sent with SendList before the RPC is made.
func (p *Upload) RoomRequest(ctx context.Context) *pb.SubmitRequest {
	j, _ := ctx.Value(jobKey{}).(uploadJob)
	r := j.request
	return &pb.SubmitRequest{DataRoot: p.ID, JobYaml: r.GetJobYaml(), FileName: r.GetFileName(), Overrides: r.GetOverrides(), PackedImages: r.GetPackedImages()}
}

// TableBytes estimates the size of the shards that a job's tabular data will be converted to, using the function given
// to [WithJob]. It returns 0 if the context has no job.
func TableBytes(ctx context.Context) int64 {
	if j, ok := ctx.Value(jobKey{}).(uploadJob); ok {
		return j.tableBytes()
	}
	return 0
}
