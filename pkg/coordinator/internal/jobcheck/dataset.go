package jobcheck

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// receiveNamed validates a job that uses one of the cluster's named datasets. It pins the job to a specific version of
// the dataset, and uses that version's files as the job's data root. If the job also uploaded initial weights, the data
// root combines the dataset's files with the weights.
func (c *Checker) receiveNamed(ctx context.Context, r *pb.SubmitRequest, head intake.Head) (*intake.Checked, error) {
	ref := head.Dataset
	isOwn := func(u *cluster.Submission) bool {
		return u.Owner == auth.UserOf(ctx).Name && u.RequestID == r.RequestId
	}
	// Keep the dataset version that was current at submission, because a newer version may have been added since.
	if u := c.State.FindSubmission(isOwn); u != nil && u.Data != "" {
		ref = u.Data
	}

	set, root, err := c.Files.LookUp(ctx, ref)
	if err != nil {
		return nil, err
	}
	if _, err := c.Intake.Read(ctx, intake.Request{Job: r, Dataset: set}); err != nil {
		return nil, err
	}
	pinned := proto.CloneOf(r)
	pinned.DataRoot = root
	pinned.Overrides = append(pinned.Overrides, "data.name="+set.Ref)
	if len(head.Weights) > 0 {
		if err := joinWeights(ctx, c.Files, head.Weights, r.DataRoot, pinned); err != nil {
			return nil, filestore.Evicted(err)
		}
	}
	op, err := c.receiveSent(ctx, pinned, head, set.Ref)
	// Validation may have deleted a corrupt file of the dataset. Look the dataset up again, to report that loss instead
	// of asking for an upload.
	if _, missing := errors.AsType[*intake.MissingData](err); missing {
		_, _, lost := c.Files.LookUp(ctx, set.Ref)
		err = cmp.Or(lost, err)
	}
	if err != nil {
		return nil, err
	}
	op.Data, op.Settings = set.Ref, r.Overrides
	op.Notes = append(op.Notes, "dataset "+set.Ref)
	return op, nil
}

// joinWeights adds a job's uploaded initial weights to the files of its named dataset. It replaces r.DataRoot with a
// file list that contains both, and overrides the job's paths to the weights accordingly. files maps each job field to
// the weights that it refers to, and sent is the id of the upload that contains them.
func joinWeights(ctx context.Context, store *filestore.Store, files map[string]string, sent string, r *pb.SubmitRequest) (err error) {
	if err := store.FetchOwn(ctx, sent); err != nil {
		return err
	}
	for _, field := range slices.Sorted(maps.Keys(files)) {
		// A Hugging Face Hub reference needs no new path, because its location does not depend on the data root.
		if hub.IsRef(files[field]) {
			continue
		}
		file, err := store.Blobs.Place(sent, files[field])
		if err != nil {
			return err
		}
		r.Overrides = append(r.Overrides, field+"="+strconv.Quote(file))
	}
	r.DataRoot, err = store.Blobs.Join(r.DataRoot, sent)
	return err
}
