package runner

import (
	"context"
	"fmt"
	"os"
	"os/user"

	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Attach says which job of an earlier, identical call is taken over on a running cluster.
type Attach int

const (
	// AttachNever queues a new job, which no later call takes over.
	AttachNever Attach = iota
	// AttachUnfinished takes over a job that has not ended, and has lost its client.
	AttachUnfinished
	// AttachCancelled also resumes a cancelled job. It is for calls that cancel theirs when they are interrupted.
	AttachCancelled
)

// mark sets the fields of a request that ask for it.
func (a Attach) mark(r *pb.SubmitRequest) {
	if a != AttachNever {
		r.AttachKey, r.ResumeCancelled = account(), a == AttachCancelled
	}
}

// account names the user of this process. It tells users apart where certificates do not. The host is left out, because
// a container returns under another name.
func account() string {
	if u, err := user.Current(); err == nil && u.Username != "" {
		return u.Username
	}
	return fmt.Sprint("uid ", os.Getuid())
}

// Attaches reports whether a later call may take over the jobs of this connection.
func (c *Conn) Attaches() bool { return c.Local == nil && c.on.Attach != AttachNever }

// submitThroughOutages uploads and submits a job. A call that attaches starts over after an outage, and so gets
// the job that the cluster may have queued just before.
func (c *Conn) submitThroughOutages(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	root := request.GetDataRoot()
	for outages := 0; ; outages++ {
		answer, err := c.on.Send.Submit(ctx, c.Client, spec, request, c.on.Log)
		if err == nil || !c.Attaches() || outages == SendAgain {
			return answer, err
		}

		if err := c.on.Session.AwaitCluster(ctx, c.Client, err); err != nil {
			return nil, err
		}
		request.DataRoot = root // an upload has replaced it
	}
}
