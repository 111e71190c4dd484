package disk

import (
	"slices"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxUpstream is the number of other workers from which a worker tries to download a job's files before it falls back
// to the coordinators.
const maxUpstream = 3

// upstream returns the other workers from which this worker should try to download the job's uploaded files, in order
// of preference. self is this worker's id.
//
// The files travel along a chain that starts at a coordinator, and continues through the job's workers and then the
// workers that are invited to join. Each worker downloads from an earlier machine in that order. It considers only
// machines that it can reach without a relay, and picks the one that serves the fewest other workers. The chain
// therefore branches where two neighbors cannot connect directly.
func upstream(a *pb.Assignment, self string) (nearest []*pb.Member) {
	all := slices.Concat([]*pb.Member{{}}, a.Members, a.Newcomers) // The empty first element represents the coordinators.
	own := slices.IndexFunc(all, func(m *pb.Member) bool { return m.WorkerId == self })
	source, followers := make([]int, len(all)), make([]int, len(all))
	for i := 1; i <= own; i++ {
		for j := range i {
			if direct(all[i], all[j]) && followers[j] <= followers[source[i]] {
				source[i] = j
			}
		}
		followers[source[i]]++
	}
	for i := source[max(own, 0)]; i > 0 && len(nearest) < maxUpstream; i = source[i] {
		if direct(all[own], all[i]) {
			nearest = append(nearest, all[i])
		}
	}
	return nearest
}

// direct reports whether two machines can connect without a relay. That is the case if either accepts incoming
// connections, or if both are behind the same NAT.
func direct(a, b *pb.Member) bool { return a.Origin == "" || b.Origin == "" || a.Origin == b.Origin }
