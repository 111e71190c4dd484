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
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// When the blob store is full, the leader deletes the trials that have lost their hyperparameter search. If that is not
// enough, new work is refused with an error that lists what users could delete.

// maxSuggested is the maximum number of jobs or datasets that a message lists, for example as candidates for deletion.
const maxSuggested = 5

// modelBytes returns a lower bound on the size of a job's model: 4 bytes per trained parameter, and 2 per frozen
// parameter. It is used for jobs queued by an earlier release, which did not record the size.
func modelBytes(parameters int64, c cost.Job) int64 {
	return 2*parameters + min(2*parameters, int64(c.StateBytes/2))
}

// unstoredBytes returns how much more disk space a job needs for its final model. The space of the job's stored
// checkpoints is subtracted, because the model may replace them.
func unstoredBytes(j *cluster.Job) int64 {
	return max(cmp.Or(j.ModelBytes, modelBytes(j.Parameters, j.Cost))-j.StoredBytes(), 0)
}

// reserved returns two amounts of disk space, in bytes, that must be kept free. The first is for the model and the
// large job files of a newly submitted job. The second is for the models of all unfinished jobs, except the job with
// the given id.
//
// Pretrained base weights that several jobs share are counted once, and not at all if the store already has them. Both
// results are 0 if the submission is a retry of a request that already has its job.
func (s *Store) reserved(op *cluster.Submit, exceptJob string) (own, promised int64) {
	// counted holds the ids of the pretrained base weights that need no further space, because they are already stored
	// or counted.
	counted := map[string]bool{op.Base.ID: blobstore.IsID(op.DataRoot)}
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

// EnsureRoom checks that this node has disk space for the model of a new job, in addition to the models of all
// unfinished jobs. If not, it returns blobstore.ErrFull, or ErrAskAgain if a quorum of the others has the space.
func (s *Store) EnsureRoom(op *cluster.Submit) error {
	own, promised := s.reserved(op, "")
	if own+promised == 0 {
		return nil
	}
	short := s.freeRoomIfEnough(own + promised)
	if short <= 0 {
		return nil
	}
	// If another request has caused a transfer of the leadership meanwhile, the new leader must decide on this job too.
	if s.handOverForSpace(own+promised, op.DataRoot) || !s.leads() {
		return ErrAskAgain
	}
	return fmt.Errorf("%w: the model needs %s of disk space. Coordinator %s has %s left, of which %s is reserved for unfinished jobs. %s",
		blobstore.ErrFull, blobstore.Bytes(own), s.conf.ID, blobstore.Bytes(max(own+promised-short, 0)), blobstore.Bytes(promised), s.whatToDelete())
}

// CheckUploadRoom checks that a quorum has disk space for an upload and for the shards (prepared data) that will be
// built from it, in addition to the models of all unfinished jobs. If not, it returns blobstore.ErrFull, and does not
// evict anything. Pass that error to [Store.HandOverIfShort], because this node may be the only one that lacks the space.
//
// Only the upload's file list, identified by id, needs to have been sent.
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

	// An earlier check may already have reserved space for this upload. Blobs.Room does not count reserved space as
	// free, so the reservation is added back below.
	admitted, _ := s.Blobs.Admitted(fresh)
	if s.Blobs.Room()+admitted < need+promised && s.leads() {
		s.outputs.collect() // Free the files of deleted jobs before deciding that the upload does not fit.
	}
	reclaimable := s.reclaimable()
	room := s.Blobs.Room() + admitted + reclaimable - promised
	if room < need {
		err := fmt.Errorf("%w: %s, and coordinator %s has %s left. %s", blobstore.ErrFull, what, s.conf.ID, blobstore.Bytes(max(room, 0)), s.whatToDelete())
		return &shortage{error: err, id: id, need: need + promised - admitted}
	}
	err = s.ensureQuorumRoom(ctx, need+promised-admitted-reclaimable)
	if status.Code(err) == codes.ResourceExhausted {
		return fmt.Errorf("%w: %s; %s", blobstore.ErrFull, what, status.Convert(err).Message())
	}

	// A large upload is announced in several chunks. Free the space for all of it now, because a later chunk would
	// otherwise evict the files of the earlier chunks.
	if err == nil && inChunks {
		s.reclaim(files - admitted + promised)
	}
	return err
}

// HasAmpleRoom reports whether there is so much free disk space that the shards (prepared data) for the tables in an
// upload need no exact estimate. If it returns true, the shards are unlikely to change the result of CheckUploadRoom or
// to require an eviction.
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

// ReserveToResume reserves disk space for the model of a job that is about to be resumed. The job lost its reservation
// when it failed or was cancelled. Call release after proposing the resumption.
func (s *Store) ReserveToResume(ctx context.Context, j *cluster.Job) (release func(), err error) {
	op := &cluster.Submit{DataRoot: j.DataRoot, ModelBytes: unstoredBytes(j), Base: j.Base}
	if !j.Phase.Ended() || j.Phase == cluster.Succeeded || op.ModelBytes == 0 {
		return func() {}, nil
	}

	// Protect the job's upload during the check. The job has ended, so nothing else keeps the upload from being
	// evicted.
	defer s.Blobs.HoldList(j.DataRoot)()
	if err := s.EnsureRoom(op); err != nil {
		return nil, s.conf.Status(err)
	}
	return s.reserve(ctx, op, j.Shards)
}

// reserve checks that a quorum has disk space for the model of a newly submitted job, in addition to the models of all
// unfinished jobs. It does not count on evicting the job's upload, or the files in the given file list. The error is a
// gRPC status.
//
// Call the returned function after proposing the operation that needs the space. Other calls of reserve block until
// then, so that they take this operation into account.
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

// commitCheckpoint replicates and commits a checkpoint, but keeps enough disk space free for the models of other jobs.
// If space is short, the job gives up the older checkpoints that it keeps for rollbacks. If that is not enough, the new
// checkpoint is refused.
func (s *Store) commitCheckpoint(ctx context.Context, j *cluster.Job, op *cluster.Stored) error {
	_, need := s.reserved(&cluster.Submit{}, j.ID)
	// Skip the check if no other job needs space, or if an earlier attempt has already stored this checkpoint.
	if need == 0 || s.Blobs.Keeps(blobstore.File(op.Blob)) {
		return s.commitBlob(ctx, op)
	}
	need += op.Blob.Size
	s.freeRoom(need)
	if status.Code(s.ensureQuorumRoom(ctx, need)) != codes.ResourceExhausted {
		return s.commitBlob(ctx, op)
	}
	// Space is short. Accept the checkpoint only if it fits in place of the job's older checkpoints.
	if op.Blob.Size > j.StoredBytes() {
		if err := s.ensureQuorumRoom(ctx, need-j.StoredBytes()); err != nil {
			return status.Errorf(status.Code(err), "the checkpoint was not stored, because its disk space is reserved for another job's model: %s", status.Convert(err).Message())
		}
	}
	if err := s.commitBlob(ctx, op); err != nil {
		return err
	}
	for _, f := range j.Provenance.Fallbacks {
		// Ignore the error: the next checkpoint tries the eviction again.
		_, _ = s.conf.Propose(&cluster.Lost{Job: j.ID, Blob: cluster.Blob{SHA256: f.Checkpoint.SHA256, Size: f.Checkpoint.Bytes}, Evicted: true})
	}
	return nil
}

// ensureQuorumRoom checks that a quorum of the coordinators has space for the given number of bytes, without evicting
// the files in the given file lists. The error is a gRPC status.
func (s *Store) ensureQuorumRoom(ctx context.Context, bytes int64, lists ...string) error {
	if bytes <= 0 {
		return nil
	}
	return s.replicate(ctx, s.conf.Group.Voters(), &pb.ReplicateRequest{RoomBytes: bytes, HeldLists: lists})
}

// checkRoom checks that this node has space for r.RoomBytes. It handles the requests that ensureQuorumRoom sends to
// each voter.
func (s *Store) checkRoom(ctx context.Context, r *pb.ReplicateRequest) error {
	for _, id := range r.HeldLists {
		defer s.Blobs.HoldList(id)()
	}
	room := s.Blobs.Room()
	// Collect garbage before refusing. A follower waits a moment first, because it may not have applied a recent
	// deletion yet.
	if room < r.RoomBytes && (s.leads() || ctxtime.Sleep(ctx, copyEvery) == nil && s.current()) {
		s.outputs.collect()
		room = s.Blobs.Room()
	}
	if room < r.RoomBytes {
		return fmt.Errorf("%w: %s are left, and %s are needed", blobstore.ErrFull, blobstore.Bytes(max(room, 0)), blobstore.Bytes(r.RoomBytes))
	}
	return nil
}

// freeRoom deletes trials that have lost their hyperparameter search, until the given number of bytes fits into the
// store. It returns the number of bytes that are still lacking. Only the leader deletes anything.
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

// whatToDelete returns advice for a "store is full" error. The advice lists the finished jobs and the datasets that
// take the most space.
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
	advice := s.otherUploads() + "The cluster does not delete models by itself. To make space: "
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

// files implements a coordinator's Files service, which receives uploads.
type files struct {
	blobstore.Server
	s *Store
}

// Missing returns the files of an upload that the client still has to send. If they do not fit, it tries to free space.
// If that fails, the error explains what users can delete.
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
	if !r.Output && f.s.handOverForSpace(need) {
		return nil, ErrAskAgain
	}
	return nil, status.Errorf(codes.ResourceExhausted, "%s. %s", status.Convert(err).Message(), f.s.whatToDelete())
}
