package calls

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestSlowTransferOfWeightsIsNotAWait(t *testing.T) {
	var w leases
	j, now := &cluster.Job{Supervised: true, Phase: cluster.Running}, time.Unix(1, 0)
	for second := range 600 {
		w.offered(j, callback{epoch: 1}, now)
		w.fetched(j, callback{epoch: 1}, now)
		now = now.Add(time.Second)
		if wait, waits := w.Wait(j, now); waits {
			t.Fatalf("after %d s: %+v", second, wait)
		}
	}

	if _, waits := w.Wait(j, now.Add(quickCallback)); !waits {
		t.Error("a transfer that has stalled is not a wait")
	}
}

func TestAttachingIsAdvisedOnlyIfItWorks(t *testing.T) {
	for key, advice := range map[string]string{"key": "repeat the call", "": "cancel and then resume"} {
		var w leases
		j, now := &cluster.Job{Supervised: true, Phase: cluster.Running, AttachKey: key}, time.Unix(1, 0)
		w.offered(j, callback{epoch: 1}, now)

		if wait, _ := w.Wait(j, now.Add(TTL)); !strings.Contains(wait.Reason(), advice) {
			t.Errorf("with the key %q: %s", key, wait.Reason())
		}
	}
}

func TestBusyClientMayPollAtAnyRate(t *testing.T) {
	j := &cluster.Job{Supervised: true, Phase: cluster.Waiting, Cursor: cluster.Cursor{Epoch: 1}, Reason: cluster.ClientWait{Epoch: 1}.Reason()}
	for _, pause := range []time.Duration{time.Millisecond, 10 * time.Second, time.Hour} {
		for _, busy := range []bool{false, true} {
			var w leases
			now := time.Unix(1, 0)

			w.polled(j, &pb.PollEpochRequest{Decided: 1, Busy: &busy}, now.Add(pause))
			if _, waits := w.Wait(j, now.Add(pause)); waits != busy {
				t.Errorf("busy %t after %s: the job waits: %t", busy, pause, waits)
			}
		}
	}
}

func TestWaitsForBatchAndCallbackAreSeparate(t *testing.T) {
	var w leases
	j, now := &cluster.Job{Supervised: true, Fed: true, Phase: cluster.Running}, time.Unix(1, 0)
	w.starved(j, now)
	w.notOffered(j, now)
	w.polled(j, &pb.PollEpochRequest{Decided: 1, Busy: new(false)}, now)
	if wait, waits := w.Wait(j, now.Add(quickCallback)); !waits || wait.Step != 1 {
		t.Errorf("a poll for an epoch has ended the wait for a batch: %+v", wait)
	}

	w.offered(j, callback{}, now)
	w.supplied(j, now)
	if wait, waits := w.Wait(j, now.Add(quickCallback)); !waits || wait.Step != 0 {
		t.Errorf("a batch has ended the wait for the callback: %+v", wait)
	}
}

func TestWaitAtAStepEndsWithItsOwnDecision(t *testing.T) {
	var w leases
	j, now := &cluster.Job{Supervised: true, Phase: cluster.Running}, time.Unix(1, 0)
	w.offered(j, callback{epoch: 1, step: 16}, now)

	w.polled(j, &pb.PollEpochRequest{Decided: 1, DecidedStep: 8, Busy: new(true)}, now)
	if wait, waits := w.Wait(j, now.Add(quickCallback)); !waits || wait.Kind != cluster.AwaitsCallback || wait.Step != 16 {
		t.Errorf("after the decision on an earlier step: %+v, %t", wait, waits)
	}
	w.polled(j, &pb.PollEpochRequest{Decided: 1, DecidedStep: 16, Busy: new(true)}, now)
	if wait, waits := w.Wait(j, now.Add(quickCallback)); waits {
		t.Errorf("after its decision: %+v", wait)
	}
}

func TestInvalidStepCallbacksAreRefused(t *testing.T) {
	for _, c := range []*pb.StepCallbacks{{Every: []int64{8, 0}}, {Every: slices.Repeat([]int64{1}, 9)}, {Offset: -1}, {Offset: math.MaxInt64}} {
		if CheckStepCallbacks(c) == nil {
			t.Errorf("%v is accepted", c)
		}
	}
}
