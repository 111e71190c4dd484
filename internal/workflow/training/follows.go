package training

import (
	"context"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/history/resume"
	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Link identifies a job, so that a later job can continue its training as part of the same run. Any field may be empty.
type Link struct {
	Reference string `json:"reference,omitempty"` // Reference identifies the job on a running cluster.
	Run       string `json:"run,omitempty"`
	// Checkpoints is the folder on this machine that holds the job's checkpoints.
	Checkpoints string `json:"checkpoints,omitempty"`

	// Epochs and Steps are the total length of the training up to the end of the linked job. The caller fills them in.
	Epochs int32 `json:"epochs,omitempty"`
	Steps  int64 `json:"steps,omitempty"`
}

// message converts the link to its form in a SubmitRequest. It returns nil if the linked job was not on a running
// cluster.
func (l Link) message() *pb.Follows {
	if l.Reference == "" {
		return nil
	}
	return &pb.Follows{Reference: l.Reference, Epochs: l.Epochs, Steps: l.Steps}
}

// discardCheckpoints deletes the checkpoints that the linked job left behind if its script was killed. Otherwise a new
// training would resume from them.
func (l Link) discardCheckpoints(ctx context.Context) {
	if l.Checkpoints != "" {
		resume.Store{Dir: filepath.Dir(l.Checkpoints), Say: func(string) {}}.Discard(ctx, l.Checkpoints)
	}
}

// link passes the [Link] for a newly queued job to the Linked callback.
func (t *Training) link(c *runner.Conn, answer *pb.SubmitResponse, runLog *runlog.Log) {
	link := Link{Run: runLog.ID()}
	if t.Resume.kept != nil {
		link.Checkpoints = t.Resume.kept.Dir()
	}
	if c.Local == nil {
		link.Reference = answer.GetReference()
	}
	if t.Linked != nil {
		t.Linked(link)
	}
}
