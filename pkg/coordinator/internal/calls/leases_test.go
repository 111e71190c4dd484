package calls

import (
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
)

func TestLeaseOutlastsItsStreamByTheGrace(t *testing.T) {
	var w leases
	j, start := &cluster.Job{ID: "a-1"}, time.Now()
	ended := start.Add(time.Hour)
	w.watching(j, 0, 1, start)
	w.watching(j, 0, -1, ended)

	if claimed, inDoubt := w.claim([]*cluster.Job{j}, ended.Add(4*time.Second)); claimed != nil || !inDoubt {
		t.Errorf("after 4 s: claimed %v, in doubt %v", claimed != nil, inDoubt)
	}
	if claimed, _ := w.claim([]*cluster.Job{j}, ended.Add(5*time.Second)); claimed != j {
		t.Error("the lease has not lapsed after 5 s")
	}
}

func TestSilentClientLosesItsLease(t *testing.T) {
	var w leases
	j, start := &cluster.Job{ID: "a-1", Phase: cluster.Running, Supervised: true}, time.Now()
	w.watching(j, 0, 1, start)

	if claimed, _ := w.claim([]*cluster.Job{j}, start.Add(29*time.Second)); claimed != nil {
		t.Error("the lease has lapsed after 29 s")
	}
	if claimed, _ := w.claim([]*cluster.Job{j}, start.Add(30*time.Second)); claimed != j {
		t.Error("a client that has not polled for 30 s keeps its lease")
	}
}
