package oldtext

import (
	"testing"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestOutcome(t *testing.T) {
	for r, want := range map[*pb.Release][2]bool{
		{Reason: "the job is succeeded"}: {true, true},
		{Reason: "the job is cancelled"}: {true, false},
		{Reason: "the job is waiting"}:   {false, false},
		{Ended: true, Succeeded: true}:   {true, true},
	} {
		if ended, succeeded := Outcome(r); ended != want[0] || succeeded != want[1] {
			t.Errorf("%v: ended %t, succeeded %t", r, ended, succeeded)
		}
	}
}
