package training

import (
	"context"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/resume"
	"github.com/lockstep-ml/lockstep/internal/app/runlog"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Link names a job for the one that continues its training. Each field may be empty.
type Link struct {
	Reference   string `json:"reference,omitempty"` // on a running cluster
	Run         string `json:"run,omitempty"`
	Checkpoints string `json:"checkpoints,omitempty"` // their folder on this machine

	// Epochs and Steps count the training up to the end of that job. The caller adds them.
	Epochs int32 `json:"epochs,omitempty"`
	Steps  int64 `json:"steps,omitempty"`
}

// message returns the link for a SubmitRequest, or nil.
func (l Link) message() *pb.Follows {
	if l.Reference == "" {
		return nil
	}
	return &pb.Follows{Reference: l.Reference, Epochs: l.Epochs, Steps: l.Steps}
}

// discardCheckpoints removes what the job has left if its script was killed before it ended. A new training would continue from there.
func (l Link) discardCheckpoints(ctx context.Context) {
	if l.Checkpoints != "" {
		resume.Store{Dir: filepath.Dir(l.Checkpoints), Say: func(string) {}}.Discard(ctx, l.Checkpoints)
	}
}

// link tells the caller of a job that was queued, and warns of what its cluster has ignored.
func (t *Training) link(c *runner.Conn, answer *pb.SubmitResponse, k *runlog.Log) {
	link := Link{Run: k.ID()}
	if t.Resume.kept != nil {
		link.Checkpoints = t.Resume.kept.Dir()
	}
	if c.Local == nil {
		link.Reference = answer.GetReference()
	}
	if t.Linked != nil {
		t.Linked(link)
	}

	if c.Local != nil || answer.GetKnowsFollows() {
		return
	}
	if t.Follows.Reference != "" {
		display.Warn(t.On.Log, "lockstep: warning: the further job queues as a new one, with a run of its own; keeping its place needs lockstep 0.10 on all coordinators")
	}
	if len(t.Steps.GetScaled()) > 0 {
		display.Warn(t.On.Log, "lockstep: warning: the Trainer may evaluate and save only after epochs; with adjust, its intervals need lockstep 0.10 on all coordinators")
	}
}
