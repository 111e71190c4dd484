package intake

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ShardBytes estimates the disk space that a job's data will take once they are encoded into shards, without reading
// any data. It counts only the files in the first list, which is a subset of the whole upload in the second. It returns
// 0 for an invalid job, whose errors Check reports.
//
// A CSV, TSV or Parquet table counts four bytes for each value, which may be too little for categories and texts. Time
// series and tables in other formats are not counted. For uploads from Python or the web UI, the estimate also omits
// all tables, images in Parquet or .tar.zst files, and images that the job selects with the field "under".
func (in *Intake) ShardBytes(ctx context.Context, j *pb.SubmitRequest, some, whole *blobstore.List) int64 {
	if len(j.JobYaml) == 0 {
		return 0
	}
	r := Request{Job: &pb.SubmitRequest{JobYaml: j.JobYaml, FileName: j.FileName, Overrides: j.Overrides}}
	head, err := in.Read(ctx, r)
	if err != nil || head.Dataset != "" {
		return 0
	}

	for i, name := range head.Data {
		head.Data[i] = pathscope.UploadPath(whole.Root, name)
	}
	r.DataFiles, r.DataBytes = countData(ctx, some, head.Data)

	var table int64
	// The client's counts cover the whole upload, so scale them down to the subset.
	if _, all := countData(ctx, whole, head.Data); all > 0 {
		fraction := float64(r.DataBytes) / float64(all)
		const maxBytes = 1 << 60 // Clamp the value, which comes from the client and is not trusted.
		table = int64(min(max(float64(j.TableBytes)*fraction, 0), maxBytes))
		r.PackedImages = int64(float64(j.PackedImages) * fraction)
		// A client that sends an Upload message does not parse the job, so it has counted all images in the archives.
		r.WholeArchives = j.Upload != nil
	}
	bytes, _ := shardBytesStep().call(ctx, in, in.quick, r)
	return bytes + table
}

// countData returns the number and total size of the listed files that match the given data paths. This excludes
// weights and tokenizers.
func countData(ctx context.Context, list *blobstore.List, paths []string) (files, bytes int64) {
	for _, f := range list.Files {
		if ctx.Err() == nil && slices.ContainsFunc(paths, func(name string) bool { return inventory.Matches(name, f.Path) }) {
			files++
			bytes += f.Size
		}
	}
	return files, bytes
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
