package coordinator

import (
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestSurveyThroughAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		planning := pb.NewPlanningClient(g.dial(g.follower()))
		if _, err := planning.Survey(g.ctx(), &pb.SurveyRequest{}); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("without workers: %v", err)
		}

		g.connect(&pb.Hello{WorkerId: "w1", Threads: 15})
		got, err := planning.Survey(g.ctx(), &pb.SurveyRequest{Probe: true})
		if err != nil || len(got.MemoryBytes) != 1 || got.Cores != 16 || got.Source != pb.SurveyResponse_SOURCE_ONE_MACHINE {
			t.Errorf("got %v: %v", got, err)
		}
	})
}
