package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// receiveNamed checks a submitted job that refers to a named dataset. The job then names the
// version that it uses, and its data root is that of the version. If it starts from weights, the
// file was sent with it, and its data root has the files of both.
func (c *Coordinator) receiveNamed(ctx context.Context, reader job.Reader, spec *job.Spec, r *pb.SubmitRequest) (*cluster.Submit, error) {
	name, version, err := pathscope.ParseData(spec.Data.Name)
	if err != nil {
		return nil, err
	}
	state := c.fsm.clone()
	v, err := state.DataVersion(name, version)
	if err != nil {
		return nil, spec.Explain(nn.Error{Path: "data.name", Msg: unknownData(state, name, version)})
	}
	ref := cluster.DataRef(name, v.Number)
	if err := c.data.store.Fetch(ctx, v.Root, c.data.sources(nil), c.data.timeout); err != nil {
		return nil, blobstore.Lost(ref, err)
	}
	has, err := c.data.store.Contents(name, v.Root)
	if err != nil {
		return nil, err
	}
	if err := filesWithin(spec, ref, has.Names); err != nil {
		return nil, err
	}
	pinned := proto.CloneOf(r)
	pinned.DataRoot = v.Root
	pinned.Overrides = append(pinned.Overrides, "data.name="+ref)
	if spec.Start.Weights != "" || len(spec.Pretrained) > 0 {
		if err := c.joinWeights(ctx, spec, r.DataRoot, pinned); err != nil {
			return nil, err
		}
	}
	op, err := c.receiveSent(ctx, reader, pinned)
	if err != nil {
		return nil, err
	}
	op.Data, op.Settings = ref, r.Overrides
	op.Notes = append(op.Notes, "dataset "+ref)
	return op, nil
}

// joinWeights adds the weights that were sent with a job, below the data root sent, to its files.
func (c *Coordinator) joinWeights(ctx context.Context, spec *job.Spec, sent string, r *pb.SubmitRequest) (err error) {
	files := maps.Collect(spec.Start.Fields())
	maps.Insert(files, spec.Models())
	fields := slices.Sorted(maps.Keys(files))
	if first := fields[0]; !blobstore.IsID(sent) {
		if spec.Start.Weights != "" {
			first = "start.weights"
		}
		return missingData{spec.Explain(nn.Error{Path: first, Msg: files[first] + " must be sent with the job, because its dataset has a name"})}
	}
	if err := c.data.fetchOwn(ctx, sent); err != nil {
		return err
	}
	for _, field := range fields {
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

// filesWithin returns an error if a job names files that its dataset does not have.
func filesWithin(spec *job.Spec, ref string, names []string) error {
	var wrong []error
	for field, name := range spec.Data.Fields() {
		name = path.Clean(pathscope.ToSlash(name))
		has := func(n string) bool {
			matches, _ := pathscope.Match(name, n)
			return matches || n == name || strings.HasPrefix(n, name+"/")
		}
		if name == "." || slices.ContainsFunc(names, has) {
			continue
		}
		known := slices.DeleteFunc(withFolders(names), func(n string) bool { return strings.HasPrefix(name, n+"/") })
		hint := cmp.Or(suggest.DidYouMean(name, known), "; it has "+shortened(known))
		wrong = append(wrong, nn.Error{Path: field, Msg: fmt.Sprintf("the dataset %s has no %s%s", ref, name, hint)})
	}
	return spec.Explain(errors.Join(wrong...))
}

// withFolders returns the first names, and the folders at the top.
func withFolders(names []string) (all []string) {
	const maxNames = 1000 // to compare with a misspelt one
	for _, name := range names {
		if folder, _, ok := strings.Cut(name, "/"); ok && !slices.Contains(all, folder) {
			all = append(all, folder)
		}
		if all = append(all, name); len(all) >= maxNames {
			break
		}
	}
	return all
}
