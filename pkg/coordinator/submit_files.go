package coordinator

import (
	"cmp"
	"context"
	"errors"
	"io/fs"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// receive checks a submitted job on the files that it names: those that were sent with it or
// for a named dataset, or those of this machine that jobs may read.
func (c *Coordinator) receive(ctx context.Context, r *pb.SubmitRequest) (*cluster.Submit, error) {
	if r.DataRoot == blobstore.Unsent {
		return nil, errUnsent
	}
	reader := job.Reader{Kinds: c.conf.Kinds}
	reader.Decoding.Cache, reader.Decoding.Threads = c.conf.ImageCache, c.conf.Threads
	if r.Upload != nil {
		return c.receiveUpload(ctx, reader, r)
	}
	if spec, err := reader.Decode(cmp.Or(r.FileName, "job.yaml"), r.JobYaml, r.Overrides); err == nil && spec.Data.Name != "" {
		return c.receiveNamed(ctx, reader, spec, r)
	}
	if !blobstore.IsID(r.DataRoot) {
		return c.receiveLocal(ctx, reader, r)
	}
	return c.receiveSent(ctx, reader, r)
}

// receiveLocal checks a job on files of this machine.
func (c *Coordinator) receiveLocal(ctx context.Context, reader job.Reader, r *pb.SubmitRequest) (op *cluster.Submit, err error) {
	if reader.Scope, err = c.scopeFor(userOf(ctx).Role); err != nil {
		return nil, err
	}
	if op, err = check(ctx, reader, r, c.log); err != nil && lacksFiles(reader, r) {
		err = missingData{err}
	}
	return op, err
}

// scopeFor returns the files of this machine that a user's jobs may read. Errors and models reveal
// their content, so only administrators get any without --data-roots.
func (c *Coordinator) scopeFor(role secure.Role) (*pathscope.Scope, error) {
	if c.conf.Security.Enabled() && role < secure.Admin && len(c.conf.DataRoots) == 0 {
		return pathscope.None(), nil
	}
	return pathscope.ForNode(c.conf.DataRoots, c.conf.DataDir, c.conf.ImageCache, c.conf.Security.Key, c.conf.PageToken)
}

// receiveSent checks a job on files that were sent.
func (c *Coordinator) receiveSent(ctx context.Context, reader job.Reader, r *pb.SubmitRequest) (*cluster.Submit, error) {
	if err := c.data.fetchOwn(ctx, r.DataRoot); err != nil {
		return nil, err
	}
	tree, err := c.data.store.Open(r.DataRoot)
	if err != nil {
		return nil, err
	}
	reader.Scope = tree.Scope
	op, err := check(ctx, reader, &pb.SubmitRequest{JobYaml: r.JobYaml, FileName: r.FileName, Overrides: r.Overrides, DataRoot: tree.Root}, c.log)
	if err != nil {
		err = errors.New(tree.Local(err.Error()))
	} else {
		op.DataRoot = r.DataRoot
	}
	return op, errors.Join(err, tree.Close())
}

// lacksFiles reports whether a job names files that are not on this machine, or that jobs may
// not read here.
func lacksFiles(reader job.Reader, r *pb.SubmitRequest) bool {
	spec, err := reader.Decode(cmp.Or(r.FileName, "job.yaml"), r.JobYaml, r.Overrides)
	if err != nil {
		return false
	}
	for _, name := range append(spec.Data.Named(), spec.Start.Weights, spec.Start.Vocabulary) {
		if name == "" {
			continue
		}
		_, err := reader.Scope.Stat(reader.Scope.Path(r.DataRoot, name))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, pathscope.ErrOutside) {
			return true
		}
	}
	for _, model := range spec.Models() {
		_, err := fs.Stat(hub.Locate(reader.Scope, r.DataRoot, model), "config.json")
		if spec.Pinned() && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, pathscope.ErrOutside)) {
			return true
		}
	}
	return false
}

// missingData is the error of a job whose files the coordinators do not have: the user can send
// them.
type missingData struct{ error }

func (e missingData) Unwrap() error { return e.error }

// errUnsent answers requests with the data root blobstore.Unsent.
var errUnsent = missingData{errors.New("the data must be sent first")}

// refusal returns the status of a job that cannot be queued.
func refusal(err error) error {
	if errors.Is(err, blobstore.ErrFull) {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	s := status.New(codes.InvalidArgument, err.Error())
	if errors.As(err, new(missingData)) {
		var paths neededPaths
		errors.As(err, &paths)
		if detailed, err := s.WithDetails(&pb.DataMissing{Paths: paths}); err == nil {
			s = detailed
		}
	}
	return s.Err()
}
