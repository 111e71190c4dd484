package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/remote/s3test"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// loraDesk is a folder with a base model and jobs that train adapters for it.
type loraDesk struct {
	t        *testing.T
	dir      string
	run      func(line string) string
	baseSum  string
	baseSize int64
}

const baseFile = "base/model.safetensors"

func newLoRADesk(t *testing.T) loraDesk {
	d := loraDesk{t: t, dir: t.TempDir()}
	d.run = commandsIn(t, d.dir)
	noError(t, randommodel.Llama{Vocabulary: 4000, Width: 64, Inner: 96, Layers: 1, Heads: 2, KVHeads: 1, Tied: true}.Write(d.path("base")))
	hubtest.Write(t, d.dir, "train.txt", randommodel.Text(100))
	const data = "data: {format: language, train: train.txt, length: 8}\nsteps: 2\nglobal_batch: 2\n"
	hubtest.Write(t, d.dir, "job.yaml", "name: tiny\nmodel: {pretrained: ./base, mode: lora, rank: 2}\nprecision: int8\n"+data)
	hubtest.Write(t, d.dir, "more.yaml", "name: more\nmodel: {pretrained: start.safetensors}\n"+data)
	d.baseSum, d.baseSize = d.sum(baseFile), d.size(baseFile)
	return d
}

func (d loraDesk) path(name string) string { return filepath.Join(d.dir, name) }

func (d loraDesk) sum(name string) string {
	content, err := os.ReadFile(d.path(name))
	noError(d.t, err)
	return fmt.Sprintf("%x", sha256.Sum256(content))
}

func (d loraDesk) size(name string) int64 {
	info, err := os.Stat(d.path(name))
	noError(d.t, err)
	return info.Size()
}

func (d loraDesk) fails(line string, words ...string) {
	d.t.Helper()
	cmd := exec.Command(program("lockstep"), strings.Fields(line)...)
	cmd.Dir = d.dir
	out, err := cmd.CombinedOutput()
	if err == nil || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(string(out), w) }) {
		d.t.Errorf("lockstep %s: %v, want an error with %q:\n%s", line, err, words, out)
	}
}

// downloads checks the models of jobs.
func (d loraDesk) downloads(c *cluster, ids ...string) {
	d.t.Helper()
	for _, id := range ids {
		d.run("download " + id + " -o got.safetensors" + c.flag())
		if want := c.finish(id).GetWeightsSha256(); d.sum("got.safetensors") != want {
			d.t.Errorf("the model of %s is not %s", id, want)
		}
	}
}

func (c *cluster) flag() string { return " -c " + strings.Join(c.addresses, ",") }

// large returns the files of a node that have about the size of the base, or more, by their names.
func (d loraDesk) large(c *cluster, node string) map[string]os.FileInfo {
	files := map[string]os.FileInfo{}
	_ = filepath.Walk(filepath.Join(c.dir, node), func(path string, info os.FileInfo, err error) error {
		if err == nil && info.Size() > d.baseSize*9/10 && !strings.Contains(path, "raft") {
			files[info.Name()] = info
		}
		return nil // files come and go
	})
	return files
}

func (d loraDesk) hasOnlyTheBase(c *cluster, nodes ...string) {
	d.t.Helper()
	for _, node := range nodes {
		var all map[string]os.FileInfo
		c.until(node+" has the base", func() bool {
			all = d.large(c, node)
			return all[d.baseSum] != nil
		})
		for name, file := range all {
			if !os.SameFile(file, all[d.baseSum]) {
				d.t.Errorf("%s has %s, want only the base %s", node, name, d.baseSum)
			}
		}
		// Only hard links to the base may be left, which take no space: a blobstore.Tree gives it the name that the job
		// uses. A worker has a tree until the job's release, and another while it examines the model for the
		// coordinators' runs. Both follow the commit of "succeeded", and `submit --watch` waits for neither.
		c.until(node+" has closed its trees", func() bool { return len(d.large(c, node)) == 1 })
	}
}

func TestJobsShareTheirBase(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	d, c := newLoRADesk(t), newCluster(t, 3, 1)
	d.run("train job.yaml -o whole.safetensors")
	d.run("submit job.yaml --watch --upload never" + c.flag()) // the worker sends the base
	d.run("submit job.yaml --watch --upload always --set seed=2" + c.flag())
	d.run("download tiny-1 --without-base -o start.safetensors" + c.flag())
	d.run("submit more.yaml --watch --upload always" + c.flag())
	d.hasOnlyTheBase(c, "c1", "c2", "c3", "w1")
	if size := d.size("start.safetensors"); size > d.baseSize/10 || c.finish("tiny-1").GetWeightsSha256() != d.sum("whole.safetensors") {
		t.Errorf("the model has %d bytes without its base of %d, or is not that of train", size, d.baseSize)
	}
	d.fails("download tiny-1 --without-base -o "+baseFile+c.flag(), "holds the frozen base weights")
	if d.sum(baseFile) != d.baseSum {
		t.Fatal("the base was overwritten")
	}
	if about, err := c.client.Describe(c.context(), "tiny-2"); err != nil || len(about.GetExamination()) == 0 {
		t.Errorf("no examination: %s, %v", about.GetProblem(), err)
	}

	d.run("cluster backup backup.zip --models" + c.flag())
	d.run("cluster backup state" + c.flag())
	if size := d.size("backup.zip"); size > d.baseSize*3/2 {
		t.Errorf("the backup has %d bytes, and the base %d", size, d.baseSize)
	}
	restored := newCluster(t, 1, 0)
	d.run("cluster restore backup.zip" + restored.flag())
	d.downloads(restored, "tiny-1", "tiny-2", "more-3")
	d.hasOnlyTheBase(restored, "c1")

	c.kill("w1")
	noError(t, os.RemoveAll(d.path("base")))
	leader := c.leader()
	c.kill(leader)
	d.run("delete tiny-1" + c.flag())
	d.run("delete more-3" + c.flag())
	d.downloads(c, "tiny-2")
	d.run("delete tiny-2" + c.flag())
	c.startCoordinator(int(leader[1] - '0'))
	c.until("the base is deleted", func() bool { return len(d.large(c, c.leader())) == 0 })

	// A backup without models takes their parts from the worker that has them.
	adopting := newCluster(t, 1, 0)
	d.run("cluster restore state" + adopting.flag())
	noError(t, os.Rename(filepath.Join(c.dir, "w1"), filepath.Join(adopting.dir, "w1")))
	adopting.startWorker("w1")
	adopting.awaitWorkers(1)
	d.downloads(adopting, "tiny-1", "tiny-2")
	d.hasOnlyTheBase(adopting, "c1")
}

func TestModelWithoutItsBase(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	d := newLoRADesk(t)
	d.fails("train job.yaml --without-base -o "+baseFile, "is an input (the pretrained model")
	d.run("train job.yaml -o start.safetensors")
	d.fails("train more.yaml --without-base -o start.safetensors", "holds the frozen base weights")
	d.run("train more.yaml")
	want, more := d.sum("start.safetensors"), d.sum("more.safetensors")
	const generate = "generate start.safetensors --prompt w5 --length 4 --temperature 0"
	answer := d.run(generate)

	d.run("train more.yaml --without-base -o next.safetensors")
	d.run("train job.yaml --without-base -o start.safetensors")
	if d.run("export next.safetensors --safetensors whole.safetensors"); d.sum("whole.safetensors") != more || d.size("next.safetensors") > d.baseSize/10 {
		t.Error("the small file of a continuation does not give its model once the first model is replaced")
	}
	if got := d.run(generate); got != answer || d.size("start.safetensors") > d.baseSize/10 {
		t.Errorf("a file of %d bytes answers %q, want %q", d.size("start.safetensors"), got, answer)
	}
	d.fails("export start.safetensors --onnx "+baseFile, "is an input (the base of the model")
	if out := d.run("verify start.safetensors --data-only --json --base base"); !strings.Contains(out, want) {
		t.Errorf("verify does not name the self-contained model %s: %s", want, out)
	}
	if d.run("train more.yaml"); d.sum("more.safetensors") != more {
		t.Error("continuing from the small file gives another model")
	}

	content, err := os.ReadFile(d.path(baseFile))
	noError(t, err)
	content[len(content)/2]++
	noError(t, os.Rename(d.path(baseFile), d.path("moved")))
	noError(t, os.WriteFile(d.path(baseFile), content, 0o644))
	for _, line := range []string{generate, "train more.yaml", "export start.safetensors --gguf x.gguf"} {
		d.fails(line, "base model is missing", d.baseSum, "has different content", "LOCKSTEP_BASE_PATH")
	}
	for _, line := range []string{"train more.yaml", "export start.safetensors --safetensors whole.safetensors"} {
		cmd := exec.Command(program("lockstep"), strings.Fields(line)...)
		cmd.Dir, cmd.Env = d.dir, append(os.Environ(), "LOCKSTEP_BASE_PATH=moved")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("lockstep %s, with the base in LOCKSTEP_BASE_PATH: %v\n%s", line, err, out)
		}
	}
	noError(t, os.Rename(d.path("moved"), d.path("moved.safetensors")))
	if got := d.run(generate); got != answer {
		t.Errorf("with the base beside it, the model answers %q, want %q", got, answer)
	}
}

// The frozen weights are in the worker's memory or open files, so the model is then stored whole.
func TestBaseMovesDuringTraining(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	d, c := newLoRADesk(t), newCluster(t, 1, 1)
	id := strings.TrimSpace(d.run("submit job.yaml --upload never --set steps=300" + c.flag()))
	c.until("training has begun", func() bool {
		j, _ := c.client.Job(c.context(), id) // until asks again
		return j.GetCursor().GetEpoch() > 0 || j.GetCursor().GetStep() > 0
	})
	noError(t, os.Rename(d.path("base"), d.path("moved")))
	c.finish(id)
	d.downloads(c, id)
}

func TestModelWithABaseComesBackFromS3(t *testing.T) {
	s3test.Start(t)
	const copies = "LOCKSTEP_COPY_CHECKPOINTS=s3://sets/copies"
	d, old := newLoRADesk(t), newCluster(t, 1, 1, copies)
	d.run("submit job.yaml --watch --upload always" + old.flag())
	d.hasOnlyTheBase(old, "c1")
	d.run("cluster backup state" + old.flag())
	fresh := newCluster(t, 1, 1, copies)
	d.run("cluster restore state" + fresh.flag())
	fresh.until("the copy is in S3", func() bool { return fresh.client.Download(fresh.context(), "tiny-1", sha256.New()) == nil })
	d.downloads(fresh, "tiny-1")
}

// If the model cannot be written, the hint leads to the small file of the temporary cluster, and from there to a whole one.
func TestRescueOfAModelWithABase(t *testing.T) {
	tier.From(t, tier.CI)
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip(err)
	}
	t.Parallel()
	d := newLoRADesk(t)
	cmd := exec.Command(program("lockstep"), "train", "job.yaml", "-o", "/dev/full", "--runs", "none")
	cmd.Dir, cmd.Env = d.dir, append(os.Environ(), "TMPDIR="+d.dir)
	out, _ := cmd.CombinedOutput() // the output tells
	kept := regexp.MustCompile(`still in (\S+); (?s:.*)lacks the frozen weights`).FindSubmatch(out)
	if kept == nil {
		t.Fatalf("no hint:\n%s", out)
	}
	if d.run("export " + string(kept[1]) + " --safetensors whole.safetensors"); d.size("whole.safetensors") < d.baseSize {
		t.Errorf("the exported model has %d bytes, and its base %d", d.size("whole.safetensors"), d.baseSize)
	}
}
