package convert

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestJobWarnsIfItsModelIsItsStart(t *testing.T) {
	for _, c := range []struct {
		phase              cluster.Phase
		start, epoch, want bool
	}{{cluster.Succeeded, true, false, true}, {cluster.Succeeded, true, true, false}, {cluster.Succeeded, false, false, false}, {cluster.Running, true, false, false}} {
		history := FromHistory([]*pb.EpochResult{{Kept: c.epoch, Start: &pb.EpochResult{Epoch: -1, Kept: c.start, Seen: !c.start}}, {Epoch: 1}})
		j := ToJob(&cluster.Job{Phase: c.phase, History: history}, nil)
		if strings.Contains(fmt.Sprint(j.Warnings), "initial weights") != c.want || j.History[0].Start.Seen == c.start {
			t.Errorf("%+v: %v", c, j)
		}
	}
}

func TestHistoryIsConverted(t *testing.T) {
	loss := 0.5
	in := []*pb.EpochResult{{Epoch: 1, TrainLoss: 2, TestLoss: &loss, TrainMetrics: map[string]float64{"a": 3}, TestMetrics: map[string]float64{"a": 4}, Seconds: 5, GlobalStep: 6, Kept: true}, {}}
	if diff := cmp.Diff(in, ToHistory(FromHistory(in)), cmp.Comparer(func(a, b *pb.EpochResult) bool { return a.String() == b.String() })); diff != "" {
		t.Error(diff)
	}
}

func TestTruncateKeepsWholeCharacters(t *testing.T) {
	start := strings.Repeat("a", maxText-1)
	for text, want := range map[string]string{"größer": "größer", start + "bc": start + "b", start + "ö": start} {
		if got := Truncate(text); got != want {
			t.Errorf("a text of %d bytes is cut to %d, want %d", len(text), len(got), len(want))
		}
	}
}
