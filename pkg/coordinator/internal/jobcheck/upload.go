package jobcheck

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/intake"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// receiveUpload validates a job whose files are listed in the request's Upload message. It first converts the request
// to the form that package client sends, in which the file list is stored as a blob and the list's id is the data root.
func (c *Checker) receiveUpload(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
	if r.DataRoot != "" {
		return nil, errors.New("data_root and upload are both set; give data_root for files that are already on the cluster's machines, or upload for uploaded files")
	}
	upload, err := c.Files.Expand(ctx, r.Upload)
	if err != nil {
		return nil, err
	}
	listed := proto.CloneOf(r)
	listed.Upload = intake.Abridged(upload)
	head, err := c.Intake.Read(ctx, intake.Request{Job: listed})
	if err != nil {
		return nil, err
	}

	listed.Upload, listed.Overrides = nil, head.Overrides
	if listed.DataRoot, err = c.Files.PutList(ctx, cmp.Or(upload.Root, "/"), upload); err != nil {
		return nil, err
	}
	op, err := c.receiveRead(ctx, listed, head)
	if err == nil {
		op.Settings = r.Overrides
	}
	return op, err
}
