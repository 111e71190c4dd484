package client

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// generatedID is the prefix of the request ids that Submit generates.
const generatedID = "lockstep-generated:"

// Submit queues a job and returns its id, with notes for the user. If r.ValidateOnly
// is set, it only checks the job and the id is empty. If the job has mistakes, Submit
// returns an Error with the code InvalidArgument.
//
// Submit fills in r.RequestId if that is empty, or if Submit generated it for other content.
// Submitting r again therefore returns the same job, and submitting it after a change queues a new
// one. The cluster refuses a known request id whose job or data differ, with InvalidArgument.
func (c *Client) Submit(ctx context.Context, r *pb.SubmitRequest) (answer *pb.SubmitResponse, err error) {
	content := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", r.JobYaml, r.FileName, r.DataRoot, r.Overrides))
	prefix := fmt.Sprintf("%s%x:", generatedID, content[:8])
	if r.RequestId == "" || strings.HasPrefix(r.RequestId, generatedID) && !strings.HasPrefix(r.RequestId, prefix) {
		r.RequestId = prefix + rand.Text()
	}
	err = c.call(ctx, func(ctx context.Context, jobs pb.JobsClient) error {
		answer, err = jobs.Submit(ctx, r)
		return err
	})
	return answer, err
}
