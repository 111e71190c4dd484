package intake

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ShardBytes estimates the size of the shards that a job makes of some files, without reading them. whole is the size of its upload.
// It returns 0 for a job with mistakes, which Check reports.
func (in *Intake) ShardBytes(ctx context.Context, j *pb.SubmitRequest, list *blobstore.List, whole int64) int64 {
	if len(j.JobYaml) == 0 {
		return 0
	}
	r := Request{Job: &pb.SubmitRequest{JobYaml: j.JobYaml, FileName: j.FileName, Overrides: j.Overrides}}
	head, err := in.Read(ctx, r)
	if err != nil || head.Dataset != "" {
		return 0
	}

	for i, name := range head.Data {
		head.Data[i] = pathscope.UploadPath(list.Root, name)
	}
	for _, f := range list.Files {
		if ctx.Err() == nil && slices.ContainsFunc(head.Data, func(name string) bool { return covers(name, f.Path) }) {
			r.DataFiles++
			r.DataBytes += f.Size
		}
	}

	var table int64
	if whole > 0 { // the list may have only some of the parts
		const maxBytes = 1 << 60 // it is the sender's claim
		table = int64(min(max(float64(j.TableBytes)*float64(r.DataBytes)/float64(whole), 0), maxBytes))
		r.PackedImages = int64(float64(j.PackedImages) * float64(r.DataBytes) / float64(whole))
		r.WholeArchives = j.Upload != nil // such a client does not read the job
	}
	bytes, _ := shardBytesStep().call(ctx, in, in.quick, r)
	return bytes + table
}

func shardBytesStep() step[int64] {
	return step[int64]{"shard-bytes", func(_ context.Context, reader job.Reader, r Request) (int64, error) {
		spec, err := decode(reader, r.Job)
		if err != nil {
			return 0, err
		}
		if spec.Data.Format == "images" && (!r.WholeArchives || spec.Data.Train.Under == "") {
			r.DataFiles = max(r.DataFiles, r.PackedImages)
		}
		return spec.Data.ShardBytes(r.DataFiles, r.DataBytes), nil
	}}
}
