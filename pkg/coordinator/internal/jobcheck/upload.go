package jobcheck

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/intake"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// receiveUpload checks a job whose files an Upload message lists. It turns the request into the
// one that package client would have made: the list is a file, and its id the data root.
func (c *Checker) receiveUpload(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
	if r.DataRoot != "" {
		return nil, errors.New("data_root and upload are both set; give data_root for files of the cluster, or upload for files that were sent")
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

	listed.Upload, listed.JobYaml, listed.Overrides = nil, head.Text, head.Overrides
	if listed.DataRoot, err = c.Files.PutList(ctx, cmp.Or(upload.Root, "/"), upload); err != nil {
		return nil, err
	}
	op, err := c.receiveRead(ctx, listed, head)
	if err == nil {
		op.Settings = r.Overrides
	}
	return op, err
}
