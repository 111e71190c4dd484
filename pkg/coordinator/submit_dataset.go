package coordinator

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// receiveNamed checks a submitted job that refers to a named dataset. The job then names the
// version that it uses, and its data root is that of the version. If it starts from weights, the
// file was sent with it, and its data root has the files of both.
func (c *Coordinator) receiveNamed(ctx context.Context, r *pb.SubmitRequest, head intake.Head) (*cluster.Submit, error) {
	set, root, err := c.lookUp(ctx, head.Dataset)
	if err != nil {
		return nil, err
	}
	if _, err := c.intake.Read(ctx, intake.Request{Job: r, Dataset: set}); err != nil {
		return nil, err
	}
	pinned := proto.CloneOf(r)
	pinned.DataRoot = root
	pinned.Overrides = append(pinned.Overrides, "data.name="+set.Ref)
	if len(head.Weights) > 0 {
		if err := c.joinWeights(ctx, head.Weights, r.DataRoot, pinned); err != nil {
			return nil, err
		}
	}
	op, err := c.receiveSent(ctx, pinned, head.Labels, set.Ref)
	if err != nil {
		return nil, err
	}
	op.Data, op.Settings = set.Ref, r.Overrides
	op.Notes = append(op.Notes, "dataset "+set.Ref)
	return op, nil
}

// lookUp fetches the dataset that data.name refers to, and returns its data root.
func (c *Coordinator) lookUp(ctx context.Context, dataName string) (_ *intake.Dataset, root string, _ error) {
	name, version, err := pathscope.ParseData(dataName)
	if err != nil {
		return nil, "", err
	}
	state := c.fsm.clone()
	v, err := state.DataVersion(name, version)
	if err != nil {
		return &intake.Dataset{Unknown: unknownData(state, name, version)}, "", nil
	}
	ref := cluster.DataRef(name, v.Number)
	if err := c.data.store.Fetch(ctx, v.Root, c.data.sources(nil), c.data.timeout); err != nil {
		return nil, "", blobstore.Lost(ref, err)
	}
	has, err := c.data.store.Contents(name, v.Root)
	if err != nil {
		return nil, "", err
	}
	return &intake.Dataset{Ref: ref, Files: has.Names}, v.Root, nil
}

// joinWeights adds the weights that were sent with a job, below the data root sent, to its files.
func (c *Coordinator) joinWeights(ctx context.Context, files map[string]string, sent string, r *pb.SubmitRequest) (err error) {
	if err := c.data.fetchOwn(ctx, sent); err != nil {
		return err
	}
	for _, field := range slices.Sorted(maps.Keys(files)) {
		if hub.IsRef(files[field]) { // its place does not depend on the data root
			continue
		}
		file, err := c.data.store.Place(sent, files[field])
		if err != nil {
			return err
		}
		r.Overrides = append(r.Overrides, field+"="+strconv.Quote(file))
	}
	r.DataRoot, err = c.data.store.Join(r.DataRoot, sent)
	return err
}
