package allreduce

import (
	"errors"
	"fmt"
	"net"
	"strconv"

	"google.golang.org/grpc/metadata"
)

// Member is one worker of a ring.
type Member struct {
	ID      string // ID identifies the worker in error messages.
	Address string // Address is the host:port of the worker's gRPC server.
	// Network is the name of the private network in which Address is valid, if there is one. Members of different
	// networks are treated as being on different machines, even if their addresses have the same host.
	Network string
	// Dialer, if not nil, is used instead of HubOptions.Dialer to connect to this member.
	Dialer Dialer
}

// Membership describes the workers that form a job's ring, and this worker's position among them. Generation numbers
// the successive rings of a job: it increases whenever the ring is formed anew.
type Membership struct {
	Job        string
	Generation uint64
	Rank       int      // Rank is this worker's index in Members.
	Members    []Member // Members lists the workers in order of rank.
}

// Validate checks the membership and returns all of its problems in one error.
func (m Membership) Validate() error {
	var errs []error
	if m.Job == "" {
		errs = append(errs, errors.New("Job is empty"))
	}
	if m.Rank < 0 || m.Rank >= len(m.Members) {
		errs = append(errs, fmt.Errorf("Rank is %d, but it must be at least 0 and less than the number of members, %d", m.Rank, len(m.Members)))
	}
	for i, w := range m.Members {
		if len(m.Members) > 1 && w.Address == "" {
			errs = append(errs, fmt.Errorf("Members[%d] (%s): Address is empty", i, w.ID))
		}
	}
	return errors.Join(errs...)
}

func (m Membership) left() Member  { return m.Members[m.leftRank()] }
func (m Membership) leftRank() int { return mod(m.Rank-1, len(m.Members)) }
func (m Membership) right() Member { return m.Members[mod(m.Rank+1, len(m.Members))] }

// onOneMachine reports whether all members have the same host and network. Every rank sees the same addresses, so all
// ranks get the same answer.
func (m Membership) onOneMachine() bool {
	hosts := map[[2]string]bool{}
	for _, w := range m.Members {
		host, _, err := net.SplitHostPort(w.Address)
		hosts[[2]string{w.Network, host}] = true
		if err != nil {
			return false
		}
	}
	return len(hosts) == 1
}

// names returns the worker IDs in order of rank.
func (m Membership) names() []string {
	ids := make([]string, len(m.Members))
	for i, w := range m.Members {
		ids[i] = w.ID
	}
	return ids
}

// These are the gRPC metadata keys that a rank sends when it opens a Peer.Ring stream.
const (
	keyJob        = "lockstep-job"
	keyGeneration = "lockstep-generation"
	keyRank       = "lockstep-rank"
	keySize       = "lockstep-size"
	// In a request, keyMemory offers a shared memory region. In the response, it accepts the offer.
	keyMemory = "lockstep-memory"
)

// caller is the identity that a left neighbour claims in the metadata of its Peer.Ring request.
type caller struct {
	job        string
	generation uint64
	rank, size int
}

func (m Membership) metadata() metadata.MD {
	return metadata.Pairs(
		keyJob, m.Job,
		keyGeneration, strconv.FormatUint(m.Generation, 10),
		keyRank, strconv.Itoa(m.Rank),
		keySize, strconv.Itoa(len(m.Members)),
	)
}

// parseCaller reads the request metadata of a left neighbour.
func parseCaller(md metadata.MD) (caller, error) {
	var errs []error
	one := func(key string) string {
		v := md.Get(key)
		if len(v) != 1 || v[0] == "" {
			errs = append(errs, fmt.Errorf("the gRPC metadata %s must have one value, but it has %d", key, len(v)))
			return "0"
		}
		return v[0]
	}
	number := func(key string) uint64 {
		n, err := strconv.ParseUint(one(key), 10, 64)
		if err != nil {
			errs = append(errs, fmt.Errorf("the gRPC metadata %s is not a valid number: %w", key, err))
		}
		return n
	}
	small := func(key string) int {
		n := number(key)
		if n > 1<<20 {
			errs = append(errs, fmt.Errorf("the gRPC metadata %s is %d, which is too large", key, n))
			return 0
		}
		return int(n)
	}
	c := caller{job: one(keyJob), generation: number(keyGeneration), rank: small(keyRank), size: small(keySize)}
	return c, errors.Join(errs...)
}
