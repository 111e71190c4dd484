package jobcheck

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// receiveWithModels downloads the job's models from the Hugging Face Hub, and then validates the job as if its user had
// uploaded them. The workers and the other coordinators thus never contact the hub.
func (c *Checker) receiveWithModels(ctx context.Context, r *pb.SubmitRequest, head intake.Head) (*intake.Checked, error) {
	downloading, d, err := intake.NewDownloader(ctx, c.Files.Blobs, c.Log.With(zap.String("user", auth.UserOf(ctx).Name)))
	if err != nil {
		return nil, err
	}
	defer d.Close()

	list, err := c.fetchModels(downloading, r)
	if err := cmp.Or(d.Fault(), err, d.Err()); err != nil {
		return nil, err
	}
	if list == nil {
		return c.receiveFiles(ctx, r, head)
	}

	added := d.Files
	if !blobstore.IsID(r.DataRoot) {
		release, err := c.copyLocal(ctx, list.Files)
		defer release()
		if err != nil {
			return nil, err
		}
		added = slices.Concat(added, list.Files)
	}
	for _, e := range added {
		if err := c.Files.Blobs.NoteSender(auth.UserOf(ctx).Name, e.File); err != nil {
			return nil, err
		}
	}

	complete := proto.CloneOf(r)
	if complete.DataRoot, err = c.Files.Blobs.PutList(ctx, list.Root, slices.Concat(list.Files, d.Files)); err != nil {
		return nil, err
	}
	op, err := c.receiveFiles(ctx, complete, head)
	if err == nil {
		op.WithModels, op.Notes = complete, append(op.Notes, d.Notes...)
	}
	return op, err
}

// fetchModels calls [intake.Intake.FetchModels], and returns the job's other files. These are the files of its upload,
// or else the files that it reads on this machine. The list is nil if the job needs nothing from the hub.
func (c *Checker) fetchModels(ctx context.Context, r *pb.SubmitRequest) (*blobstore.List, error) {
	request := intake.Request{Job: proto.CloneOf(r), Files: c.LocalFiles(auth.UserOf(ctx).Role), Cache: c.Cache, Threads: c.Threads}
	if !blobstore.IsID(r.DataRoot) {
		if lacks, err := c.Intake.LacksModels(ctx, request); err != nil || !lacks {
			return nil, err
		}
		local, err := c.Intake.FetchModels(ctx, request)
		return &blobstore.List{Root: cmp.Or(r.DataRoot, "/"), Files: local}, err
	}

	if err := c.Files.FetchOwn(ctx, r.DataRoot); err != nil {
		return nil, err
	}
	// The open tree keeps the upload from being evicted in favor of the downloads.
	tree, err := c.Files.Blobs.Open(ctx, r.DataRoot)
	if err != nil {
		return nil, filestore.Evicted(err)
	}
	defer tree.Close() // Ignore the error: the tree contains only links to the files.

	request.Job.DataRoot, request.Files = tree.Root, intake.Files{Tree: tree.Dir()}
	if lacks, err := c.Intake.LacksModels(ctx, request); err != nil || !lacks {
		return nil, err
	}
	if _, err := c.Intake.FetchModels(ctx, request); errors.Is(err, child.ErrStart) {
		return nil, err
	} else if err != nil {
		return nil, errors.New(tree.Local(err.Error()))
	}
	return c.Files.Blobs.FetchList(ctx, r.DataRoot, nil, 0)
}

// copyLocal copies files of this machine into the blob store, and protects them from eviction until release is called.
// The child process has hashed them with the user's right to read, and content with another hash is not stored.
func (c *Checker) copyLocal(ctx context.Context, entries []blobstore.Entry) (release func(), err error) {
	var files []blobstore.File
	paths := map[string]string{}
	for _, e := range entries {
		if paths[e.SHA256] == "" {
			files, paths[e.SHA256] = append(files, e.File), e.Path
		}
	}
	release = c.Files.Blobs.Hold(files...)
	return release, c.Files.Blobs.CopyAll(ctx, files, func(hash string) string { return paths[hash] })
}
