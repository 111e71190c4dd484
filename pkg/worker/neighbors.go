package worker

import (
	"net"
	"slices"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// memoryOfOthers estimates how many bytes of this worker's memory limit are needed by other programs and by other
// workers. Without a container, the limit is the memory of the whole machine, and every worker on it sees the same
// limit. Each of them must therefore take only its own part for purposes that it could do without.
//
// The worker's part is the fraction of the machine's cores that it uses, or less if several members of its ring run on
// this machine. cores is the default number of threads on this machine.
func (w *worker) memoryOfOthers(members []*pb.Member, cores int) float64 {
	free := w.memory.limit
	if available := w.config.Faults.AvailableMemory(); available > 0 {
		free = min(free, available)
	}
	own := min(float64(w.config.Threads)/float64(cores), 1/float64(membersOnHostOf(w.config.ID, members)))
	return float64(w.memory.limit) - float64(own*float64(free))
}

// membersOnHostOf returns the number of members that have the same host address as the given worker, including that
// worker. Members behind different NAT routers are on different hosts, even if their private addresses are equal.
func membersOnHostOf(id string, members []*pb.Member) int {
	self := slices.IndexFunc(members, func(m *pb.Member) bool { return m.WorkerId == id })
	if self < 0 {
		return 1
	}
	host := func(m *pb.Member) string {
		name, _, _ := net.SplitHostPort(m.Address) // A worker advertises only valid addresses.
		return name
	}

	count := 0
	for _, m := range members {
		if host(m) == host(members[self]) && m.Origin == members[self].Origin {
			count++
		}
	}
	return count
}
