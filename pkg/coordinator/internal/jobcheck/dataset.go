package jobcheck

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// receiveNamed checks a submitted job that refers to a named dataset. The job then names the
// version that it uses, and its data root is that of the version. If it starts from weights, the
// file was sent with it, and its data root has the files of both.
func (c *Checker) receiveNamed(ctx context.Context, r *pb.SubmitRequest, head intake.Head) (*intake.Checked, error) {
	ref := head.Dataset
	isOwn := func(u *cluster.Submission) bool {
		return u.Owner == auth.UserOf(ctx).Name && u.RequestID == r.RequestId
	}
	if u := c.State.FindSubmission(isOwn); u != nil && u.Data != "" { // a later version may have been added since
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
	if _, missing := errors.AsType[*intake.MissingData](err); missing { // the check may have dropped a damaged file of the dataset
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

// joinWeights adds the weights that were sent with a job, below the data root sent, to its files.
func joinWeights(ctx context.Context, store *filestore.Store, files map[string]string, sent string, r *pb.SubmitRequest) (err error) {
	if err := store.FetchOwn(ctx, sent); err != nil {
		return err
	}
	for _, field := range slices.Sorted(maps.Keys(files)) {
		if hub.IsRef(files[field]) { // its place does not depend on the data root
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
