package jobjson

import (
	"cmp"
	"fmt"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Pending is the JSON form of a submitted job that is not queued yet. Its fields have the same names as in Job.
type Pending struct {
	ID       string `json:"id"`
	Name     string `json:"name"`
	Owner    string `json:"owner,omitempty"`
	Priority int32  `json:"priority"`
	State    string `json:"state"`
	Reason   string `json:"reason"`
	Error    string `json:"error,omitempty"`

	Settings    []string   `json:"settings,omitempty"`
	SubmittedAt *time.Time `json:"submitted_at,omitempty"`
}

// PendingOf converts a pending job to its JSON form.
func PendingOf(j *pb.PendingJob) Pending {
	p := j.GetProgress()
	reason := p.GetDoing()
	if p.GetTotal() > 0 {
		reason += fmt.Sprintf(": %.0f%%", 100*float64(p.Done)/float64(p.Total))
	} else if p.GetDone() > 0 {
		reason += fmt.Sprint(": ", p.Done)
	}
	return Pending{ID: j.GetId(), Name: j.GetName(), Owner: j.GetOwner(), Priority: j.GetPriority(), State: j.GetPhase(), Reason: cmp.Or(reason, j.GetPhase()), Error: j.GetError(),
		Settings: j.GetSettings(), SubmittedAt: TimeOf(j.GetSubmittedAt())}
}
