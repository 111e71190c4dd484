package sessions

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The leader lists workers that it rejected for an incompatible version. It remembers them for much longer
// than lost workers, because a rejected worker exits and does not try again.
const (
	refusalTTL  = 7 * 24 * time.Hour
	maxRefusals = 2000
)

// refusedWorker is a worker that was rejected because its protocol differs from the leader's, or its release is too old.
type refusedWorker struct {
	id, address, version string
	protocol             uint32
	at                   time.Time
}

// refusals lists the rejected workers, oldest first. Each worker appears at most once.
type refusals []refusedWorker

func (all *refusals) add(h *pb.Hello, now time.Time) {
	clip := func(text string) string { return fmt.Sprintf("%.255s", text) }
	all.drop(clip(h.WorkerId))
	*all = append((*all)[max(len(*all)+1-maxRefusals, 0):], refusedWorker{clip(h.WorkerId), clip(h.Address), clip(h.Version), h.Edition, now})
}

func (all *refusals) drop(id string) {
	*all = slices.DeleteFunc(*all, func(r refusedWorker) bool { return r.id == id })
}

// recent drops the expired refusals, and returns the others.
func (all *refusals) recent(now time.Time) refusals {
	*all = slices.DeleteFunc(*all, func(r refusedWorker) bool { return now.Sub(r.at) >= refusalTTL })
	return *all
}

func (r refusedWorker) worker(drained bool) *pb.Worker {
	why := fmt.Sprintf("it has protocol %d, but the leader has %d", r.protocol, buildinfo.Protocol)
	if r.protocol == buildinfo.Protocol {
		why = "its release is older than " + buildinfo.Previous
	}
	return &pb.Worker{Id: r.id, Address: r.address, Version: r.version, LastSeen: convert.ToTime(r.at), Drained: drained,
		Incompatible: fmt.Sprintf("%s; install lockstep %s there, and start it again", why, buildinfo.Version())}
}

// checkVersion returns the error that makes a worker exit if it cannot work with this release.
//
// The protocol number alone does not settle that. It has been the same since release 0.7, but workers before the
// previous release would disagree with today's workers about the all-reduces of a step.
func (t *Table) checkVersion(hello *pb.Hello) error {
	switch {
	case hello.Edition != buildinfo.Protocol:
		return status.Errorf(codes.FailedPrecondition, "worker %s (version %s) has protocol %d, but coordinator %s (version %s) has protocol %d: "+
			"install the same build on all machines of the cluster", hello.WorkerId, hello.Version, hello.Edition, t.ID, buildinfo.Version(), buildinfo.Protocol)
	case buildinfo.TooOld(hello.Version):
		return status.Errorf(codes.FailedPrecondition, "worker %s runs lockstep %s, but coordinator %s runs %s, which needs workers of %s or later. "+
			"Install lockstep %s on the worker, and start it again", hello.WorkerId, hello.Version, t.ID, buildinfo.Version(), buildinfo.Previous, buildinfo.Number)
	}
	return nil
}

// refuse records that a worker was rejected because of its version.
func (t *Table) refuse(hello *pb.Hello) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refused.add(hello, time.Now())
}
