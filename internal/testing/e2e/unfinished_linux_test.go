package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The checkpoints of a LoRA job lack the frozen weights, so this is the hardest kind of job to convert.
func TestUnfinishedModelOfAClusterJob(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	d, c := newLoRADesk(t), newCluster(t, 3, 0)
	const job = " job.yaml --set steps=1000000"
	d.run("submit" + job + " --upload always" + c.flag())
	d.fails("download tiny-1 --unfinished"+c.flag(), "is queued and has no checkpoint")
	d.fails("download tiny-1 --unfinished --without-base"+c.flag(), "leave out --without-base")

	c.startWorker("w1")
	var stored *pb.Checkpoint
	findStored := func() bool {
		j, _ := c.client.Job(c.context(), "tiny-1")
		i := slices.IndexFunc(j.GetCheckpoints(), (*pb.Checkpoint).GetStored)
		if i >= 0 {
			stored = j.Checkpoints[i]
		}
		return i >= 0
	}
	c.until("a stored checkpoint", findStored)
	d.run("download tiny-1 --unfinished -o running.safetensors" + c.flag())
	if out := d.run("verify running.safetensors --show"); !strings.Contains(out, "unfinished: taken after step") {
		t.Errorf("the model is not marked as unfinished:\n%s", out)
	}

	// Follow the advice of cancel word for word.
	cancel := exec.Command(program("lockstep"), strings.Fields("cancel tiny-1"+c.flag())...)
	cancel.Dir = d.dir
	advice, err := cancel.CombinedOutput()
	words := regexp.MustCompile("(?s)lockstep (download [^\n]*).*`(--set .*)`").FindStringSubmatch(string(advice))
	if err != nil || words == nil {
		t.Fatalf("cancel: %v\n%s", err, advice)
	}
	d.fails("download tiny-1"+c.flag(), "is cancelled, so it has no final model", "--unfinished")
	d.run(words[1])
	d.run("submit job.yaml --watch " + strings.ReplaceAll(words[2], "'", "") + c.flag())

	// A new worker has neither the checkpoint nor the base, and the leader changes too.
	c.kill("w1")
	c.kill(c.leader())
	c.until("the new leader", findStored)
	d.fails("download tiny-1 --unfinished"+c.flag(), "convert the checkpoint")
	c.startWorker("w2")
	c.awaitWorkers(1)
	d.run("download tiny-1 --unfinished -o cluster.safetensors" + c.flag())

	// A local training cannot be interrupted at a chosen step, so give it the cluster's checkpoint afterwards.
	train := exec.Command(program("lockstep"), strings.Fields("train"+job+" --workers 1 --runs none --checkpoint-dir kept")...)
	train.Dir = d.dir
	noError(t, train.Start())
	t.Cleanup(func() { _ = train.Process.Kill() }) // This fails unless the test has ended early.
	c.until("a local checkpoint", func() bool {
		saved, _ := filepath.Glob(d.path("kept/*/workers/*/*/*.safetensors"))
		return len(saved) > 0
	})
	noError(t, train.Process.Signal(syscall.SIGINT))
	_ = train.Wait() // An interrupted training exits with an error.
	kept, _ := filepath.Glob(d.path("kept/*/*.safetensors"))
	if len(kept) != 1 {
		t.Fatalf("local checkpoints: %v", kept)
	}
	noError(t, filepath.Walk(c.dir, func(path string, info os.FileInfo, err error) error {
		if err == nil && info.Name() == stored.Sha256 && info.Size() == stored.Bytes {
			return os.WriteFile(kept[0], []byte(readFile(t, path)), 0o600)
		}
		return nil // Files come and go.
	}))
	d.run("train" + job + " --unfinished --checkpoint-dir kept -o local.safetensors")
	if d.sum("cluster.safetensors") != d.sum("local.safetensors") {
		t.Error("download --unfinished and train --unfinished write different files for the same checkpoint")
	}
}
