package sessions

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The leader lists workers that it rejected for an incompatible protocol version. It remembers them for much longer
// than lost workers, because a rejected worker exits and does not try again.
const (
	refusalTTL  = 7 * 24 * time.Hour
	maxRefusals = 2000
)

// refusedWorker is a worker that was rejected because its protocol version differs from the leader's.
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
	return &pb.Worker{Id: r.id, Address: r.address, Version: r.version, LastSeen: convert.ToTime(r.at), Drained: drained,
		Incompatible: fmt.Sprintf("it has protocol %d, the leader has %d; install lockstep %s there, and start it again", r.protocol, buildinfo.Protocol, buildinfo.Version())}
}

// refuse records that a worker was rejected because of its protocol version.
func (t *Table) refuse(hello *pb.Hello) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refused.add(hello, time.Now())
}
