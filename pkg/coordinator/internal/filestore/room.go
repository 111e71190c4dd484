package filestore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// When the blob store is full, the trials that have lost their searches are deleted. If that is not enough, new work is
// refused, and the error names what users could delete.

// maxSuggested is the number of jobs and datasets that such an error names.
const maxSuggested = 5

// modelBytes returns the least size of the model of a job that an earlier release has queued: 4 bytes for each parameter, or 2 if it is frozen.
func modelBytes(parameters int64, c cost.Job) int64 {
	return 2*parameters + min(2*parameters, int64(c.StateBytes/2))
}

// unstoredBytes returns the room that the model of a job needs besides that of its checkpoints, whose place it may take.
func unstoredBytes(j *cluster.Job) int64 {
	return max(cmp.Or(j.ModelBytes, modelBytes(j.Parameters, j.Cost))-j.StoredBytes(), 0)
}

// reserved returns the bytes that the model and the texts of a new job need, and the models of the jobs that have not ended. A base counts
// once, and not at all if the store keeps it already. A request that has its job already needs nothing.
func (s *Store) reserved(op *cluster.Submit, exceptJob string) (own, promised int64) {
	counted := map[string]bool{op.Base.ID: blobstore.IsID(op.DataRoot)} // by Base.ID
	for _, j := range s.allJobs() {
		if len(j.BaseBlobs()) > 0 && !j.ModelLost || !j.Phase.Ended() && blobstore.IsID(j.DataRoot) {
			counted[j.Base.ID] = true
		}
	}
	need := func(size int64, base cluster.Base) int64 {
		if base.InPlace || counted[base.ID] {
			size -= base.Bytes
		}
		counted[base.ID] = true
		return max(size, 0)
	}
	for _, j := range s.recentJobs() {
		if op.RequestID != "" && j.RequestID == op.RequestID {
			return 0, 0
		}
		if !j.Phase.Ended() && j.ID != exceptJob {
			promised += need(unstoredBytes(j), j.Base)
		}
	}
	return need(cmp.Or(op.ModelBytes, modelBytes(op.Parameters, op.Cost)), op.Base) + inlineBytes(large(op.TextFields())), promised
}

// EnsureRoom returns blobstore.ErrFull unless this node has room for the model of a job, besides
// the models of the jobs that have not ended.
func (s *Store) EnsureRoom(op *cluster.Submit) error {
	own, promised := s.reserved(op, "")
	if own+promised == 0 {
		return nil
	}
	short := s.freeRoomIfEnough(own + promised)
	if short <= 0 {
		return nil
	}
	return fmt.Errorf("%w: the model takes %s, and coordinator %s has %s left, of which jobs that have not ended need %s. %s",
		blobstore.ErrFull, blobstore.Bytes(own), s.conf.ID, blobstore.Bytes(max(own+promised-short, 0)), blobstore.Bytes(promised), s.whatToDelete())
}

// CheckUploadRoom returns blobstore.ErrFull unless a quorum has room for the files of a list and for their shards, besides
// the models of the jobs that have not ended. Only the list must have been sent. A refusal deletes nothing.
func (s *Store) CheckUploadRoom(ctx context.Context, id string, shardBytes func(some, whole *blobstore.List) int64) error {
	list, err := s.Blobs.FetchList(ctx, id, s.sources(nil), 0)
	if err != nil {
		return err
	}
	inChunks := len(list.Files) >= blobstore.MaxAnnounced
	fresh, files := s.Blobs.Unreserved(list)
	if files == 0 {
		return nil
	}

	if err := s.Blobs.CheckInodes(fresh, s.sender(ctx).Name != ""); err != nil {
		return err
	}

	_, promised := s.reserved(&cluster.Submit{}, "")
	need, what := files, "the upload needs "+blobstore.Bytes(files)
	if shards := shardBytes(fresh, list); shards > 0 && !s.conf.SharedCache {
		s.estimates.put(id, shards)
		need += shards
		what = fmt.Sprintf("the job needs %s (%s for its files, and about %s for their shards)", blobstore.Bytes(need), blobstore.Bytes(files), blobstore.Bytes(shards))
	}

	admitted, _ := s.Blobs.Admitted(fresh) // by an earlier check, so Room counts them already
	if s.Blobs.Room()+admitted < need+promised && s.leads() {
		s.outputs.collect() // the files of deleted jobs
	}
	reclaimable := s.reclaimable()
	room := s.Blobs.Room() + admitted + reclaimable - promised
	if room < need {
		return fmt.Errorf("%w: %s, and coordinator %s has %s left. %s", blobstore.ErrFull, what, s.conf.ID, blobstore.Bytes(max(room, 0)), s.whatToDelete())
	}
	if err = s.ensureQuorumRoom(ctx, need+promised-admitted-reclaimable); status.Code(err) == codes.ResourceExhausted {
		return fmt.Errorf("%w: %s; %s", blobstore.ErrFull, what, status.Convert(err).Message())
	}

	if err == nil && inChunks { // a later chunk would evict the earlier ones first
		s.reclaim(files - admitted + promised)
	}
	return err
}

// HasAmpleRoom reports whether the shards of a table in a list are unlikely to change the result of CheckUploadRoom, or to need an eviction.
func (s *Store) HasAmpleRoom(ctx context.Context, id string) bool {
	list, err := s.Blobs.FetchList(ctx, id, nil, 0)
	if err != nil {
		return false
	}
	fresh, files := s.Blobs.Unreserved(list)
	var shards float64
	for _, f := range fresh.Files {
		shards += float64(float64(f.Size) * filekind.TableGrowth(f.Path))
	}
	if shards == 0 || s.conf.SharedCache {
		return true
	}

	_, promised := s.reserved(&cluster.Submit{}, "")
	need := float64(promised+files) + shards
	return need <= float64(s.Blobs.Unused()) && s.ensureQuorumRoom(ctx, int64(need)) == nil
}

// ReserveToResume reserves room for a job that gave it up when it failed or was cancelled; see reserve.
func (s *Store) ReserveToResume(ctx context.Context, j *cluster.Job) (release func(), err error) {
	op := &cluster.Submit{DataRoot: j.DataRoot, ModelBytes: unstoredBytes(j), Base: j.Base}
	if !j.Phase.Ended() || j.Phase == cluster.Succeeded || op.ModelBytes == 0 {
		return func() {}, nil
	}

	defer s.Blobs.HoldList(j.DataRoot)() // the state keeps no files of a job that has ended
	if err := s.EnsureRoom(op); err != nil {
		return nil, s.conf.Status(err)
	}
	return s.reserve(ctx, op, j.Shards)
}

// reserve is EnsureRoom for a quorum, which must also keep the files of another list. Call release after proposing
// what needs the room: other calls wait until then, so that they count it. The error is a gRPC status.
func (s *Store) reserve(ctx context.Context, op *cluster.Submit, list string) (release func(), err error) {
	select {
	case s.reserving <- struct{}{}:
	case <-ctx.Done():
		return nil, s.conf.Status(ctx.Err())
	}
	release = func() { <-s.reserving }
	own, promised := s.reserved(op, "")
	if err := s.ensureQuorumRoom(ctx, own+promised, op.DataRoot, list); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// commitCheckpoint is commitBlob, except that it leaves room for the models of other jobs. If necessary the job
// gives up its rollback checkpoints; if that is not enough, the new checkpoint is refused.
func (s *Store) commitCheckpoint(ctx context.Context, j *cluster.Job, op *cluster.Stored) error {
	_, need := s.reserved(&cluster.Submit{}, j.ID)
	if need == 0 || s.Blobs.Keeps(blobstore.File(op.Blob)) { // an earlier attempt has taken the room
		return s.commitBlob(ctx, op)
	}
	need += op.Blob.Size
	s.freeRoom(need)
	if status.Code(s.ensureQuorumRoom(ctx, need)) != codes.ResourceExhausted {
		return s.commitBlob(ctx, op)
	}
	if op.Blob.Size > j.StoredBytes() {
		if err := s.ensureQuorumRoom(ctx, need-j.StoredBytes()); err != nil {
			return status.Errorf(status.Code(err), "the checkpoint would take the room of another job's model: %s", status.Convert(err).Message())
		}
	}
	if err := s.commitBlob(ctx, op); err != nil {
		return err
	}
	for _, f := range j.Provenance.Fallbacks {
		_, _ = s.conf.Propose(&cluster.Lost{Job: j.ID, Blob: cluster.Blob{SHA256: f.Checkpoint.SHA256, Size: f.Checkpoint.Bytes}, Evicted: true}) // or with the next checkpoint
	}
	return nil
}

// ensureQuorumRoom returns a gRPC status unless a number of bytes fit on a quorum, besides the files of some lists.
func (s *Store) ensureQuorumRoom(ctx context.Context, bytes int64, lists ...string) error {
	if bytes <= 0 {
		return nil
	}
	return s.replicate(ctx, s.conf.Group.Voters(), &pb.ReplicateRequest{RoomBytes: bytes, HeldLists: lists})
}

// checkRoom answers ensureQuorumRoom.
func (s *Store) checkRoom(ctx context.Context, r *pb.ReplicateRequest) error {
	for _, id := range r.HeldLists {
		defer s.Blobs.HoldList(id)()
	}
	room := s.Blobs.Room()
	if room < r.RoomBytes && (s.leads() || ctxtime.Sleep(ctx, copyEvery) == nil && s.current()) { // a follower may not have heard of a deletion yet
		s.outputs.collect()
		room = s.Blobs.Room()
	}
	if room < r.RoomBytes {
		return fmt.Errorf("%w: %s are left, and %s are needed", blobstore.ErrFull, blobstore.Bytes(max(room, 0)), blobstore.Bytes(r.RoomBytes))
	}
	return nil
}

// freeRoom deletes losing trials until a number of bytes fit into the store, and returns how many still do not.
func (s *Store) freeRoom(need int64) (short int64) {
	short = need - s.Blobs.Room()
	if short <= 0 || !s.leads() {
		return short
	}
	for _, j := range s.state().LosingTrials() {
		if short <= 0 {
			break
		}
		if _, err := s.conf.Propose(&cluster.Delete{Job: j.ID}); err == nil {
			s.log.Info("job deleted", zap.String("job", j.ID), zap.String("reason", "it has lost its search, and the blob store is full"))
			short -= j.StoredBytes()
		}
	}
	s.outputs.collect()
	return need - s.Blobs.Room()
}

// whatToDelete names the jobs and datasets that take the most space.
func (s *Store) whatToDelete() string {
	type item struct {
		name, about string
		bytes, base int64
	}
	var jobs, datasets []item
	state := s.state()
	for _, j := range state.Jobs() {
		if j.Phase.Ended() && j.StoredBytes() > 0 {
			it := item{j.ID, strings.TrimSuffix(string(j.Phase)+", "+j.Owner, ", "), j.StoredBytes(), 0}
			for _, b := range j.BaseBlobs() {
				it.base += b.Size
			}
			if it.base > 0 {
				it.about += fmt.Sprintf("; %s more with the last job on its base", blobstore.Bytes(it.base))
			}
			jobs = append(jobs, it)
		}
	}
	for _, d := range state.DataSets() {
		for _, v := range d.Versions {
			datasets = append(datasets, item{cluster.DataRef(d.Name, v.Number), cmp.Or(v.By, "dataset"), v.Bytes, 0})
		}
	}
	advice := s.otherUploads() + "No model is deleted unasked: "
	for i, items := range [][]item{jobs, datasets} {
		slices.SortStableFunc(items, func(a, b item) int { return cmp.Compare(b.bytes+b.base, a.bytes+a.base) })
		var names []string
		for _, it := range items[:min(len(items), maxSuggested)] {
			names = append(names, fmt.Sprintf("%s (%s, %s)", it.name, blobstore.Bytes(it.bytes), it.about))
		}
		if len(names) > 0 {
			advice += fmt.Sprintf("`lockstep %s` frees %s; ", []string{"delete", "data remove"}[i], strings.Join(names, ", "))
		}
	}
	return advice + "the operator can raise --sent-data, free disk space, or set --keep-for"
}

// files is the Files service of a coordinator.
type files struct {
	blobstore.Server
	s *Store
}

// Missing makes room for an upload, or says how users can.
func (f *files) Missing(ctx context.Context, r *pb.MissingRequest) (*pb.MissingResponse, error) {
	answer, err := f.missing(ctx, r)
	if !r.Output {
		f.s.mirror.await(answer.GetFiles())
	}
	return answer, err
}

func (f *files) missing(ctx context.Context, r *pb.MissingRequest) (*pb.MissingResponse, error) {
	answer, err := f.Server.Missing(ctx, r)
	if status.Code(err) != codes.ResourceExhausted || f.s.conf.Limit < 0 {
		return answer, err
	}
	var need int64
	for _, file := range f.Store.Missing(blobstore.FilesOf(r.Files)) {
		need += file.Size
	}
	if f.s.freeRoomIfEnough(need) <= 0 {
		return f.Server.Missing(ctx, r)
	}
	return nil, status.Errorf(codes.ResourceExhausted, "%s. %s", status.Convert(err).Message(), f.s.whatToDelete())
}
