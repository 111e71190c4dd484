package disk

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// idleCluster has one coordinator, and returns connections that are never used.
type idleCluster struct{ Cluster }

func (idleCluster) Coordinators() []string { return []string{"coordinator"} }

func (idleCluster) Dial(to *pb.Member) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+to.Address, grpc.WithTransportCredentials(insecure.NewCredentials()))
}

func TestTheWorkerOfALaneIsAskedFirst(t *testing.T) {
	// Worker i computes lane i. This is worker 0, and worker 31 accepts no connections.
	const workers = 32
	var members []*pb.Member
	for i := range int32(workers) {
		members = append(members, &pb.Member{WorkerId: fmt.Sprint(i), Address: fmt.Sprint(i), Lanes: []int32{i}})
	}
	members[31].Origin = "10.0.0.1"
	m := &machines{self: "0", cluster: idleCluster{}, conns: map[machineKey]*grpc.ClientConn{}}
	m.SetMembers(members)
	defer m.close()

	for _, c := range []struct {
		lanes []int32
		first []string
	}{
		{nil, nil},
		{[]int32{0}, nil},
		{[]int32{31}, nil},
		{[]int32{17}, []string{"17"}},
		{[]int32{5, 31, 17, 5}, []string{"17", "5"}},
		{[]int32{1, 2, 3, 4, 5, 6}, []string{"1", "2", "3", "4", "5", "6"}},
	} {
		var order []string
		for _, s := range m.sources(firstPeers, c.lanes...) {
			order = append(order, s.Address)
		}
		// Whatever the lanes, every other machine is asked once, and the coordinator right after the likely ones or a few others.
		if len(order) != workers || order[max(firstPeers, len(c.first))] != "coordinator" || order[workers-1] != "31" || slices.Contains(order, "0") {
			t.Errorf("lanes %v: %v", c.lanes, order)
		}
		if first := slices.Sorted(slices.Values(order[:len(c.first)])); !slices.Equal(first, c.first) {
			t.Errorf("lanes %v: asks %v first, want %v", c.lanes, first, c.first)
		}
	}
}
