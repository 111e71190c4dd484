package sessions

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A worker of another protocol exits when it is refused, so the leader remembers it for longer than a lost one.
const (
	refusalTTL  = 7 * 24 * time.Hour
	maxRefusals = 2000
)

// refusedWorker is a worker whose protocol is not the leader's.
type refusedWorker struct {
	id, address, version string
	protocol             uint32
	at                   time.Time
}

// refusals has the last refusal of each worker, oldest first.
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

// refuse remembers a worker of another protocol.
func (t *Table) refuse(hello *pb.Hello) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refused.add(hello, time.Now())
}
