package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// TestRollingUpgradeKeepsTheHash upgrades three coordinators and three workers under a job, starting from the
// program that LOCKSTEP_PREVIOUS names.
func TestRollingUpgradeKeepsTheHash(t *testing.T) {
	tier.From(t, tier.All)
	previous, current := previousProgram(t), program("lockstep")
	const length, short = "steps=3900", "steps=50" // 25 epochs, of which each replacement takes two
	u := newUpgrade(t, previous)

	// The short job is resolved by the previous release. Otherwise it would get the defaults of whichever release leads.
	resolved, err := exec.CommandContext(t.Context(), previous, "validate", jobFile, "--resolved", "--set", short).Output()
	noError(t, err)
	submitShort := func() string {
		r := u.request(jobFile, "workers.min=3")
		r.JobYaml = resolved
		answer, err := u.client.Submit(u.context(), r)
		noError(t, err)
		return answer.JobId
	}

	raisesLog := u.state(u.addresses[0]).NewestLogVersion < buildinfo.LogVersion
	id := u.submitPaced(length, "workers.min=3", "checkpoint.every=40")
	backup, oldData := filepath.Join(u.dir, "backup"), filepath.Join(u.dir, "copy")

	u.replace("w1", current, u.terminate, "0 of 3 coordinators, 1 of 3 workers")
	u.replace("c1", current, u.terminate, "1 of 3 coordinators")
	u.replace("c2", current, u.terminate, "2 of 3 coordinators")

	// A new leader writes entries and a snapshot.
	u.replace("c3", previous, u.kill, "can still be put back")
	u.replace("w2", current, u.kill, "2 of 3 workers")
	queued := submitShort()
	u.run("cluster", "backup", backup)

	// The previous release is put back, leads again, and reads them.
	u.replace("c1", previous, u.terminate, "1 of 3 coordinators")
	u.replace("c2", current, u.kill, "1 of 3 coordinators")
	u.run("cluster", "restore", backup)

	u.replace("c1", current, u.terminate, "2 of 3 coordinators")
	u.replace("c3", current, func(id string) {
		u.terminate(id)
		noError(t, os.CopyFS(oldData, os.DirFS(filepath.Join(u.dir, id))))
	}, "3 of 3 coordinators, 2 of 3 workers; left: w3\n")
	u.replace("w3", previous, u.kill, "left: w3\n")
	u.replace("w3", current, u.terminate, "ready")
	if nodes := u.run("nodes"); strings.Contains(nodes, "upgrade") || strings.Contains(nodes, "faulty") {
		t.Errorf("after the upgrade:\n%s", nodes)
	}

	u.allowed.Store(1000)
	u.expect(id, hashAlone(t, previous, length))
	shortHash := hashAlone(t, previous, short)
	u.expect(queued, shortHash)

	// An old worker also trains a job that the upgraded coordinators have accepted.
	u.terminate("w3")
	u.launch("w3", previous)
	u.expect(submitShort(), shortHash)

	if raisesLog {
		u.refuses("c3", previous, oldData)
	} else {
		// The previous release continues on the data of the upgraded cluster.
		u.restart(previous, "c1", "c2", "c3")
		u.expect(queued, shortHash)
		u.expect(submitShort(), shortHash)
		u.terminate("c3")
	}

	// The backup is a way back in either case. The workers remember what has succeeded since.
	u.terminate("c1")
	u.terminate("c2")
	for _, id := range []string{"c1", "c2", "c3"} {
		noError(t, os.RemoveAll(filepath.Join(u.dir, id)))
		u.launch(id, previous)
	}
	u.awaitWorkers(3)
	u.run("cluster", "restore", backup)
	u.expect(queued, shortHash)
}

func TestRollingUpgradeDuringAnUpload(t *testing.T) {
	tier.From(t, tier.All)
	const job = "{name: net, data: {format: csv, train: train.csv, target: y}, model: [dense: 1], loss: mse, optimizer: sgd, epochs: 1, global_batch: 2, lanes: 2, edition: 14}"
	u, dir := newUpgrade(t, previousProgram(t)), t.TempDir()
	files := []string{filepath.Join(dir, "train.csv"), filepath.Join(dir, "padding")}
	noError(t, os.WriteFile(files[0], []byte("x,y\n1,2\n2,4\n3,6\n4,8\n"), 0o600))
	noError(t, os.WriteFile(files[1], make([]byte, 64<<20), 0o600))

	r, old := &pb.SubmitRequest{JobYaml: []byte(job), Detach: true}, []string{"c1", "c2", "c3"}
	upgrade := func(doing string, done, all int64) {
		if doing == "sending" && len(old) > 0 && done > all/4*int64(4-len(old)) {
			u.restart(program("lockstep"), old[0])
			old = old[1:]
		}
	}

	var answer *pb.SubmitResponse
	_, err := u.client.Announce(t.Context(), r, func(ctx context.Context) (err error) {
		if r.DataRoot, err = u.client.SendData(ctx, dir, files, upgrade); err == nil {
			answer, err = u.client.Submit(ctx, r)
		}
		return err
	})
	noError(t, err)
	noError(t, u.client.Watch(u.context(), answer.JobId, func(*pb.WatchResponse) error { return nil }))
	if j, err := u.client.Job(u.context(), answer.JobId); len(old) > 0 || j.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
		t.Errorf("%v are not upgraded; the job is %v, %v", old, j, err)
	}
}

func previousProgram(t *testing.T) string {
	previous := os.Getenv("LOCKSTEP_PREVIOUS")
	if previous == "" {
		tier.Missing(t, "needs the program lockstep of the previous release in LOCKSTEP_PREVIOUS")
	}
	return previous
}

// upgrade is a cluster whose programs are replaced. Its job is supervised, so that it outlasts that on any machine.
type upgrade struct {
	*cluster
	allowed, finished atomic.Int32 // epochs of the job
}

func newUpgrade(t *testing.T, program string) *upgrade {
	u := &upgrade{cluster: &cluster{t: t, dir: t.TempDir(), addresses: freeAddresses(t, 3), procs: map[string]*exec.Cmd{}}}
	t.Cleanup(u.stop)
	for _, id := range []string{"c1", "c2", "c3", "w1", "w2", "w3"} {
		u.launch(id, program)
	}

	var err error
	u.client, err = client.New(client.Config{Coordinators: u.addresses, Patience: time.Minute})
	noError(t, err)
	u.awaitWorkers(3)
	return u
}

func (u *upgrade) args(id string) []string {
	if id[0] == 'w' {
		return append([]string{"worker"}, u.workerArgs(id)...)
	}
	return append([]string{"coordinator"}, u.coordinatorArgs(int(id[1]-'0'))...)
}

func (u *upgrade) launch(id, program string) { u.start(id, program, nil, u.args(id)...) }

// terminate stops a process as a service manager does.
func (u *upgrade) terminate(id string) {
	u.t.Helper()
	cmd := u.procs[id]
	delete(u.procs, id)
	noError(u.t, cmd.Process.Signal(syscall.SIGTERM))
	noError(u.t, cmd.Wait())
}

// restart replaces the program of some nodes, one at a time.
func (u *upgrade) restart(program string, ids ...string) {
	u.t.Helper()
	for _, id := range ids {
		u.terminate(id)
		u.launch(id, program)
		u.run("cluster", "ready", "--workers", "3")
	}
}

func (u *upgrade) run(args ...string) string {
	u.t.Helper()
	out, err := u.lockstep(args...)
	if err != nil {
		u.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return out
}

// submitPaced queues a job that trains only the allowed epochs, and waits for the first.
func (u *upgrade) submitPaced(overrides ...string) string {
	request := u.request(jobFile, overrides...)
	request.Supervised = true
	answer, err := u.client.Submit(u.context(), request)
	noError(u.t, err)

	pace := func(ctx context.Context, e *pb.EpochResult) (stop bool, err error) {
		u.finished.Store(e.Epoch + 1)
		for err == nil && u.finished.Load() >= u.allowed.Load() {
			err = ctxtime.Sleep(ctx, 10*time.Millisecond)
		}
		return false, err
	}
	var supervisor sync.WaitGroup
	u.t.Cleanup(supervisor.Wait)
	supervisor.Go(func() {
		u.t.Log("supervision ended:", u.client.Supervise(u.t.Context(), answer.JobId, filepath.Join(u.dir, "epoch"), pace))
	})

	u.trainEpoch()
	return answer.JobId
}

func (u *upgrade) steps(worker string) int { return audittest.Committed(u.t, u.auditFile(worker)) }

// trainEpoch lets the job finish one more epoch, and checks that all workers take part.
func (u *upgrade) trainEpoch() {
	u.t.Helper()
	before := map[string]int{"w1": u.steps("w1"), "w2": u.steps("w2"), "w3": u.steps("w3")}
	epochs := u.allowed.Add(1)
	u.until(fmt.Sprint("epoch ", epochs), func() bool { return u.finished.Load() >= epochs })

	for id, steps := range before {
		if u.steps(id) <= steps {
			u.t.Fatalf("%s took no part in epoch %d", id, epochs)
		}
	}
}

// replace stops a node once an epoch has begun, and starts a program in its place after another node leads.
// `cluster ready` must then say something, and the job must go on.
func (u *upgrade) replace(id, program string, stop func(id string), says string) {
	u.t.Helper()
	before := u.steps("w1")
	u.allowed.Add(1)
	u.until("a step", func() bool { return u.steps("w1") > before })

	stop(id)
	u.leader()
	u.launch(id, program)

	out := u.run("cluster", "ready", "--workers", "3")
	u.t.Logf("%s runs %s, and %s leads:\n%s", id, program, u.leader(), out)
	if !strings.Contains(out, says) {
		u.t.Errorf("that lacks %q", says)
	}
	u.trainEpoch()
	u.until("equal states on all coordinators", u.statesAgree)
}

// statesAgree reports whether the log has had the same effect on all coordinators, whatever their releases.
func (u *upgrade) statesAgree() bool {
	digests := map[string]bool{}
	for _, address := range u.addresses {
		digests[u.state(address).Sha256] = true
	}
	return len(digests) == 1
}

func (u *upgrade) state(address string) *pb.StateResponse {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	noError(u.t, err)
	defer conn.Close()

	state, err := pb.NewGroupClient(conn).State(u.context(), &pb.StateRequest{Digest: true}, grpc.WaitForReady(true))
	noError(u.t, err)
	return state
}

// expect waits for a job, which must have a hash, and no complaint about results or checkpoints that differ.
func (u *upgrade) expect(id, hash string) {
	u.t.Helper()
	j := u.finish(id)
	u.t.Logf("%s: generation %d, weights %s", id, j.Generation, j.WeightsSha256)
	if j.WeightsSha256 != hash {
		u.t.Errorf("the previous release alone gives %s", hash)
	}

	noError(u.t, u.client.Logs(u.context(), id, false, func(e *pb.Event) error {
		if strings.Contains(e.Message, "wrong") || strings.Contains(e.Message, "edition") {
			u.t.Errorf("%s: %s", id, e.Message)
		}
		return nil
	}))
}

// refuses checks that a program can no longer be a coordinator: neither on the upgraded data, nor on an older copy.
func (u *upgrade) refuses(id, program, oldData string) {
	u.terminate(id)
	out, err := exec.CommandContext(u.context(), program, u.args(id)...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "written by a newer version") {
		u.t.Errorf("on the upgraded data: %v\n%s", err, out)
	}

	u.start(id, program, nil, append(u.args(id), "--data-dir", oldData)...)
	u.until("the refusal", func() bool {
		nodes, _ := u.lockstep("nodes") // there may be an election
		log, _ := os.ReadFile(filepath.Join(u.dir, id+".log"))
		return strings.Contains(nodes, "of the Raft log format, which the cluster uses") && strings.Contains(string(log), "protocol or log version")
	})
	u.terminate(id) // it has not crashed
}

// hashAlone returns the hash that a program gives on one worker.
func hashAlone(t *testing.T, program, length string) string {
	t.Helper()
	model := filepath.Join(t.TempDir(), "model.safetensors")
	out, err := exec.CommandContext(t.Context(), program, "train", jobFile, "--json", "--out", model, "--workers", "1", "--threads", "1", "--set", length).Output()
	noError(t, err)

	var result trained
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	noError(t, json.Unmarshal([]byte(lines[len(lines)-1]), &result))
	return result.WeightsSHA256
}
