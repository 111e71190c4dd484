package e2e

import (
	"context"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Jobs that wait for a client, and calls that were interrupted under the previous release, continue after the upgrade.
func TestRollingUpgradeKeepsCalls(t *testing.T) {
	tier.From(t, tier.All)
	previous, current := previousProgram(t), program("lockstep")
	const length = "steps=400" // three epochs
	u := newUpgrade(t, previous)
	hash := hashAlone(t, previous, length)

	call := func(name string, overrides ...string) *pb.SubmitResponse {
		r := u.request(jobFile, append(overrides, length, "name="+name)...)
		r.Supervised, r.WithOptimizer = true, true
		r.AttachKey, r.ResumeCancelled = "fit", true
		r.WantsLease = true
		answer, err := u.client.Submit(u.context(), r)
		noError(t, err)
		return answer
	}
	ids := map[string]string{}
	for _, name := range []string{"interrupted", "early", "late", "waiting"} {
		ids[name] = call(name, "workers.max=1").JobId
		if name == "interrupted" {
			u.awaitReason(ids[name], "waiting for its client")
			u.run("cancel", ids[name])
		}
	}

	// A command of the previous release waits for a fourth worker, and is killed.
	command := []string{"submit", jobFile, "--set", length, "--set", "name=command", "--coordinators", strings.Join(u.addresses, ","), "--out", filepath.Join(u.dir, "model.safetensors")}
	u.start("command", previous, nil, append(command, "--set", "workers.min=4")...)
	u.awaitReason("command-5", "waiting for workers")
	u.kill("command")

	const suspended = "suspended, waiting for its client, which is not connected"
	u.expect(u.submit(jobFile, length, "workers.min=3"), hash)
	u.awaitReason(ids["early"], suspended)
	u.awaitReason(ids["late"], suspended)
	generation := u.awaitReason(ids["waiting"], suspended).Generation

	// Both releases must read the same from the old text.
	u.restart(current, "c1", "c2", "w1")
	u.awaitReason(ids["early"], suspended)
	u.run("resume", ids["early"])
	u.expect(ids["early"], hash)
	u.until("equal states on all coordinators", u.statesAgree)

	u.restart(current, "c3")
	u.awaitReason(ids["late"], suspended)
	u.run("resume", ids["late"])
	u.expect(ids["late"], hash)
	if j := u.awaitReason(ids["waiting"], suspended); j.Generation != generation || j.Wait.GetKind() != pb.Wait_KIND_CALLBACK {
		t.Errorf("the waiting job had generation %d: %v", generation, j)
	}

	continues := func(name string, overrides ...string) {
		answer := call(name, overrides...)
		if answer.JobId != ids[name] || answer.Lease == 0 {
			t.Fatalf("the call of %s has got %v", ids[name], answer)
		}
		u.superviseTo(answer.JobId, hash)
	}
	continues("waiting", "workers.min=3") // in a ring of both releases
	u.restart(current, "w2", "w3")
	continues("interrupted", "workers.max=2")
	noError(t, u.client.DownloadOptimizer(u.context(), ids["interrupted"], io.Discard))

	if out, err := exec.CommandContext(u.context(), previous, command...).CombinedOutput(); err != nil || !strings.Contains(string(out), "command-5") {
		t.Errorf("the repeated command: %v\n%s", err, out)
	}
	u.expect("command-5", hash)
	u.until("equal states on all coordinators", u.statesAgree)
}

func (u *upgrade) awaitReason(id, reason string) (j *pb.Job) {
	u.t.Helper()
	u.until(id+": "+reason, func() bool {
		j, _ = u.client.Job(u.context(), id) // it may not exist yet
		return strings.Contains(j.GetReason(), reason)
	})
	return j
}

// superviseTo lets a job go on after each epoch, and expects a hash.
func (u *upgrade) superviseTo(id, hash string) {
	ctx, cancel := context.WithCancel(u.context())
	var supervisor sync.WaitGroup
	defer supervisor.Wait()
	defer cancel()

	supervisor.Go(func() {
		err := u.client.Supervise(ctx, id, filepath.Join(u.dir, "epoch"), func(context.Context, *pb.EpochResult) (bool, error) { return false, nil })
		if ctx.Err() == nil {
			u.t.Error(err)
		}
	})
	u.expect(id, hash)
}
