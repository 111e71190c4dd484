package runner

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Upload is the value of the --upload flag, which controls when a job's data is sent to the cluster: "auto", "always"
// or "never".
type Upload string

func (u *Upload) String() string { return string(*u) }

// Type implements pflag.Value. It returns the placeholder that the help text shows for the value.
func (u *Upload) Type() string { return "WHEN" }

// Set accepts auto, always and never.
func (u *Upload) Set(text string) error {
	switch text {
	case "auto", "always", "never":
		*u = Upload(text)
		return nil
	}
	return errors.New("expected auto, always or never")
}

// SendAgain limits how often one submission is retried. Retries are needed because uploaded data can go missing if a
// coordinator fails.
const SendAgain = 3

// Submit submits a job to a running cluster, and uploads its data first if necessary.
func (u Upload) Submit(ctx context.Context, c *client.Client, spec *job.Spec, request *pb.SubmitRequest, warn io.Writer) (*pb.SubmitResponse, error) {
	ctx = digest.With(ctx, spec.Data.Decoding.Cache)
	root := request.GetDataRoot()
	ask := func() (answer *pb.SubmitResponse, err error) {
		display.During(warn, "the cluster checks the job and its data", func() { answer, err = submitJob(ctx, c, request, warn) })
		return answer, connect.HintOlderLeader(ctx, c.Nodes, err)
	}
	if spec.Data.Name != "" && spec.Start.Weights == "" && len(spec.Pretrained) == 0 {
		// The job uses only a dataset that is stored on the cluster, so there is nothing to upload.
		return ask()
	}
	// With --upload auto, force an upload if the job uses a model from the Hugging Face Hub. A coordinator may share
	// this machine's download cache, but its workers might not.
	if u == "auto" && jobfile.UsesHub(spec) {
		if _, err := prepare.LocalFiles(ctx, spec, root); err == nil {
			u = "always"
		}
	}
	if u != "always" && spec.Data.Name == "" {
		var err error
		if files, err := prepare.LocalFiles(ctx, spec, root); err == nil {
			// Hash the files here only to show progress. The steps below reuse the cached hashes, and report any
			// errors.
			_, _ = jobfile.Hash(ctx, files, warn)
		}
		// Send the digests of the local files, so that the cluster can check whether its own files are the same.
		display.During(warn, "reading the data", func() { request.FileDigests, err = prepare.Digests(ctx, spec, root) })
		if err != nil && u != "never" {
			return nil, usererr.Usage(err)
		}
	}
	// Unless an upload is forced, first try whether the cluster already has the files. Upload them whenever it reports
	// missing data.
	for sent := 0; ; sent++ {
		if u != "always" || sent > 0 {
			answer, err := ask()
			var refusal *client.Error
			if !errors.As(err, &refusal) || !refusal.DataMissing || sent == SendAgain {
				return answer, err
			}
			// Uploads are disabled, so submit the job again without the digests. It then trains on the cluster's files.
			if u == "never" {
				request.FileDigests = nil
				if answer, err = ask(); err == nil {
					display.Warn(warn, fmt.Sprintf("lockstep: warning: %v. Because of --upload never, the "+
						"job trains on the cluster's files instead of yours", refusal))
				}
				return answer, err
			}
			if err := cannotUpload(ctx, spec, root, refusal); err != nil {
				return nil, err
			}
		}
		id, err := sendData(ctx, c, spec, request, root, warn)
		if err != nil {
			return nil, err
		}
		request.DataRoot = id
	}
}

// cannotUpload is called after the cluster has rejected a job because of missing files. It returns an error if this
// machine lacks some of the files too, so that an upload cannot help.
func cannotUpload(ctx context.Context, spec *job.Spec, root string, refusal error) error {
	_, err := prepare.LocalFiles(ctx, spec, root)
	switch {
	case err == nil:
		return nil
	case spec.Data.Name != "" || err.Error() == refusal.Error():
		return usererr.Usage(err)
	}
	return usererr.Usage(fmt.Errorf("%w\nthe cluster cannot read the job's files either:\n%v", err, refusal))
}

// sendData uploads a job's files, and returns the data root that refers to them on the cluster. It does not decode the
// data. The leader does that, and keeps the upload even if it rejects the job.
func sendData(ctx context.Context, c *client.Client, spec *job.Spec, request *pb.SubmitRequest, root string, warn io.Writer) (string, error) {
	files, err := prepare.LocalFiles(ctx, spec, root)
	if err != nil {
		return "", usererr.Usage(err)
	}
	models, err := prepare.ModelFiles(spec, root)
	if err != nil {
		return "", usererr.Usage(err)
	}

	paths := files.Paths()
	packed := packedImages(ctx, spec, root, files, warn)
	warnOfWholeLanes(spec, root, max(packed, int64(len(paths))), warn)
	counted := &pb.SubmitRequest{JobYaml: request.JobYaml, FileName: request.FileName, Overrides: request.Overrides, PackedImages: packed}

	t := display.NewTransfer(warn, "")
	sending := blobstore.WithJob(ctx, counted, func() int64 {
		t.End() // Remove the progress bar for reading the files before counting the rows.
		return tableBytes(ctx, spec, root, warn)
	})
	id, err := c.SendFiles(sending, root, paths, models, t.Of(len(paths)+len(models)))
	t.End()
	if err != nil {
		return "", fmt.Errorf("cannot upload the data: %w", err)
	}
	return id, nil
}

// submitJob submits a job, and displays the cluster's progress in reading the job's data.
func submitJob(ctx context.Context, c *client.Client, request *pb.SubmitRequest, out io.Writer) (*pb.SubmitResponse, error) {
	show, end := display.NewCounter(out)
	defer end()
	return c.SubmitWithProgress(ctx, request, show)
}
