package clustercmd

import (
	"testing"
	"time"

	scheduler "github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestJobsThatResumeLeavesWaiting(t *testing.T) {
	busy, gone := scheduler.ClientWait{}.Reason(), scheduler.ClientWait{Silent: time.Minute}.Reason()
	for reason, want := range map[string]bool{
		busy:                 true,
		gone:                 true,
		"suspended, " + busy: true,
		"suspended, " + gone: false,
		"queued: resumed":    false,
	} {
		if got := keepsCallback(&pb.Job{Reason: reason}); got != want {
			t.Errorf("%s: %t", reason, got)
		}
	}
}
