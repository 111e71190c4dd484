package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

const scaledJob = `name: scaled
data: {format: csv, train: train.csv, test: test.csv, target: label, columns: {label: category}}
model: [{dense: 128}, batch_norm, relu, {dense: 128}, relu, {dense: {name: head}}]
loss: cross_entropy
epochs: 40
global_batch: 2000
scale: {machines: 8, network: 1Gbit, latency: 0s, cores: 1}
`

const tunedJob = `name: scaled
data: {format: csv, train: texts.csv, target: category, columns: {text: text, category: category}}
model: bert
epochs: 26
global_batch: 32
scale: {machines: 8, network: 100Mbit, latency: 0s, cores: 1, adjust: [global_batch]}
`

func TestOneHashWithScale(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir := t.TempDir()
	for name, content := range map[string][]byte{"job.yaml": []byte(scaledJob), "train.csv": labelled(0, 6000, -1), "test.csv": labelled(6000, 6100, -1)} {
		noError(t, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	checkOneHashOfPlan(t, dir, `gradients int[48]`)
}

func TestOneHashWithAPlanForFineTuning(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	dir := t.TempDir()
	hubtest.Write(t, dir, "job.yaml", tunedJob)
	hubtest.Write(t, dir, "texts.csv", strings.ReplaceAll(hubtest.Texts(4000), " ", strings.Repeat(" w9", 8)+" "))
	noError(t, os.CopyFS(filepath.Join(dir, "bert"), os.DirFS(hubtest.Folder(t, "bert"))))
	checkOneHashOfPlan(t, dir, `optimizer muon, global_batch 512 \(was \d+\), lanes (16|24|32), .* gradients int4`, "--base", filepath.Join(dir, "bert"))
}

// A plan splits the batch of a large model into as many as 512 lanes. A job of that size would be too slow for a test,
// so this small one asks for the lanes itself.
func TestOneHashWithTheMostLanesOfAPlan(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	const manyLanes = `name: scaled
data: {format: csv, train: train.csv, test: test.csv, target: label, columns: {label: category}}
model: [{dense: 128}, relu, {dense: 128}, relu, {dense: {name: head}}]
loss: cross_entropy
optimizer: {muon: 0.01}
gradients: int4
epochs: 20
global_batch: 2048
lanes: 512
scale: {machines: 8, network: 10Gbit, latency: 0s, cores: 1}
`
	dir := t.TempDir()
	for name, content := range map[string][]byte{"job.yaml": []byte(manyLanes), "train.csv": labelled(0, 6000, -1), "test.csv": labelled(6000, 6100, -1)} {
		noError(t, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	checkOneHashOfPlan(t, dir, `lanes 512, .* gradients int4`)
}

// checkOneHashOfPlan trains the job in a folder on one worker, and on three and eight of which one is killed and
// replaced. Then it verifies the model. The plan must be for eight machines, and its note must match a pattern.
func checkOneHashOfPlan(t *testing.T, dir, pattern string, verifyFlags ...string) {
	file, model := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "model.safetensors")
	c := newCluster(t, 1, 1)
	if out, err := c.lockstep("submit", file, "--out", model); err != nil || !regexp.MustCompile(`scale: on 8 machines .*`+pattern).MatchString(out) {
		t.Fatalf("expected a plan for 8 machines with %s: %v\n%s", pattern, err, out)
	}
	want, running := c.finish("scaled-1").GetWeightsSha256(), 1
	for _, workers := range []int{3, 8} {
		for ; running < workers; running++ {
			c.startWorker(fmt.Sprint("w", running+1))
		}
		audit := c.auditFile("w1")
		noError(t, os.Truncate(audit, 0))
		id := c.submit(file, fmt.Sprint("workers.min=", workers))
		c.until("the first steps", func() bool { return audittest.Committed(t, audit) >= 3 })
		c.kill("w1")
		noError(t, os.RemoveAll(filepath.Join(c.dir, "w1")))
		noError(t, os.Truncate(audit, 0))
		c.startWorker("w1")
		if got := c.finish(id).GetWeightsSha256(); got != want || audittest.Committed(t, audit) == 0 {
			t.Errorf("weights %s on %d workers, %s on one; the new worker trained %d steps", got, workers, want, audittest.Committed(t, audit))
		}
	}

	verify := append([]string{"verify", model, "--data-root", dir, "--workers", "2"}, verifyFlags...)
	out, err := exec.CommandContext(c.context(), program("lockstep"), verify...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "weights sha256:"+want) {
		t.Errorf("verify: %v\n%s", err, out)
	}
}
