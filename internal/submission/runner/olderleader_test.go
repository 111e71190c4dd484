package runner

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestOnlyTheLeaderOfThePreviousReleaseGetsAResolvedJob(t *testing.T) {
	for version, accepted := range map[defaults.Version]bool{defaults.Newest - 1: true, defaults.Newest - 2: false} {
		leader := &pb.Coordinator{Id: "c1", Version: version.Release() + "+1a2b3c4d5e6f"}
		if err := checkConsecutive(leader); (err == nil) != accepted {
			t.Errorf("a leader of %s: %v", leader.Version, err)
		}
	}
}
