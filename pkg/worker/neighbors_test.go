package worker

import (
	"fmt"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestAWorkerLeavesMemoryToItsNeighbors(t *testing.T) {
	const cores, limit = 16, 64
	ring := func(hosts ...string) (members []*pb.Member) {
		for i, host := range hosts {
			members = append(members, &pb.Member{WorkerId: fmt.Sprint("w", i), Address: fmt.Sprint(host, ":", 7000+i)})
		}
		return members
	}
	behindNAT := ring("192.168.1.2", "192.168.1.2")
	behindNAT[0].Origin, behindNAT[1].Origin = "192.0.2.1", "192.0.2.2"

	for name, c := range map[string]struct {
		members   []*pb.Member
		threads   int
		available int64
		want      float64
	}{
		"a machine of its own":      {ring("a", "b"), 16, 64, 0},
		"more threads than cores":   {ring("a", "b"), 32, 64, 0},
		"unknown free memory":       {ring("a", "b"), 16, 0, 0},
		"not yet a member":          {nil, 16, 64, 0},
		"equal private addresses":   {behindNAT, 16, 64, 0},
		"a quarter of the cores":    {ring("a", "b"), 4, 64, 48},
		"four workers on all cores": {ring("a", "a", "b", "a", "a"), 16, 64, 48},
		"four workers on a quarter": {ring("a", "a", "a", "a"), 4, 64, 48},
		"another program":           {ring("a", "b"), 16, 10, 54},
	} {
		faults := machine.Faults{Available: func() int64 { return c.available }}
		w := &worker{config: Config{ID: "w0", Threads: c.threads, Faults: faults}, memory: budget{limit: limit}}
		if got := w.memoryOfOthers(c.members, cores); got != c.want {
			t.Errorf("%s: leaves %g of %d bytes to others, want %g", name, got, limit, c.want)
		}
	}
}
