package disk

import (
	"slices"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxUpstream is the number of workers that one follows in turn, before it asks the coordinators.
const maxUpstream = 3

// upstream returns the workers through which the files of an assignment reach one of them, the nearest first.
//
// The members and then the newcomers form a chain behind a coordinator. Where a coordinator would have to relay
// between two of them, the chain branches: each worker follows the earlier machine that has the fewest followers,
// among those that it reaches without a relay.
func upstream(a *pb.Assignment, self string) (nearest []*pb.Member) {
	all := slices.Concat([]*pb.Member{{}}, a.Members, a.Newcomers) // the first stands for the coordinators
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

// direct reports whether two machines connect without a relay: one accepts connections, or both are behind the same NAT.
func direct(a, b *pb.Member) bool { return a.Origin == "" || b.Origin == "" || a.Origin == b.Origin }
