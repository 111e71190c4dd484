package coordinator

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Clients of edition 5 do not know the start of a history, but they show warnings.
func TestJobWarnsIfItsModelIsItsStart(t *testing.T) {
	for _, c := range []struct {
		phase              cluster.Phase
		start, epoch, want bool
	}{{cluster.Succeeded, true, false, true}, {cluster.Succeeded, true, true, false}, {cluster.Succeeded, false, false, false}, {cluster.Running, true, false, false}} {
		history := fromHistory([]*pb.EpochResult{{Kept: c.epoch, Start: &pb.EpochResult{Epoch: -1, Kept: c.start, Seen: !c.start}}, {Epoch: 1}})
		j := toJob(&cluster.Job{Phase: c.phase, History: history}, nil)
		if strings.Contains(fmt.Sprint(j.Warnings), "the model has the start parameters") != c.want || j.History[0].Start.Seen == c.start {
			t.Errorf("%+v: %v", c, j)
		}
	}
}
