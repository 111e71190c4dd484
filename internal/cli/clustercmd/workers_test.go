package clustercmd

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestListWorkers(t *testing.T) {
	nodes := jobjson.NodesOf(&pb.NodesResponse{Workers: []*pb.Worker{
		{Id: "w1", Alive: true, JobId: "digits-1", Lanes: []int32{0, 3}, MemoryLimitBytes: 16e9, Load: &pb.Load{
			RecordsPerSecond: 12345.6, MemoryBytes: 123_400_000, RingBytesPerSecond: 1.25e9, CpuWait: 0.42,
			StepSeconds: map[string]float64{"data": 0.001, "forward": 0.002, "backward": 0.004, "waiting": 0.002, "update": 0.0005, "checkpoint": 0.0005, "ring": 0.003},
		}},
		{Id: "w2", Alive: true, Load: &pb.Load{MemoryBytes: 5e7}},
		{Id: "w3"},
	}})
	var out strings.Builder
	if err := listWorkers(&out, nodes.Workers, nil); err != nil {
		t.Fatal(err)
	}
	want := `
WORKER  JOB       LANES  RECORDS/S  MEMORY           RING       STEP   DATA  FORWARD  BACKWARD  WAITING  UPDATE  OTHER  CPU WAIT
w1      digits-1  2      12,345     123 MB of 16 GB  1.25 GB/s  10 ms  10%   20%      40%       20%      5%      5%     42%
w2      -         0      -          50 MB            -          -      -     -        -         -        -       -      -
w3      (lost)    0      -          -                -          -      -     -        -         -        -       -      -
`
	if out.String() != want[1:] {
		t.Errorf("got\n%s\nwant%s", out.String(), want)
	}
}

func TestListWorkersShowsScarceMemory(t *testing.T) {
	for available, want := range map[int64]string{0: "50 MB of 16 GB", 12e9: "50 MB of 16 GB", 1e8: "50 MB of 16 GB, only 100 MB available"} {
		nodes := jobjson.NodesOf(&pb.NodesResponse{Workers: []*pb.Worker{{MemoryLimitBytes: 16e9, Load: &pb.Load{MemoryBytes: 5e7, AvailableMemoryBytes: available}}}})
		if got := loadCells(nodes.Workers[0])[1]; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestListWorkersWithLongSteps(t *testing.T) {
	nodes := jobjson.NodesOf(&pb.NodesResponse{Workers: []*pb.Worker{
		{Id: "w1", Alive: true, JobId: "a", Load: &pb.Load{RecordsPerSecond: 0.004, StepSeconds: map[string]float64{"forward": 250}}},
		{Id: "w2", Alive: true, JobId: "a", Load: &pb.Load{}},
	}})
	var out strings.Builder
	if err := listWorkers(&out, nodes.Workers, []*pb.Job{{Id: "a", StepFraction: 0.37}}); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"w1 a 0 0.004 0 kB - 4.2 min, at 37% 0% 100%", "w2 a 0 - 0 kB - at 37% -"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}
