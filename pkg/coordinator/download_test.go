package coordinator

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// storedFile is a file with its content.
type storedFile struct {
	blobstore.File
	content []byte
}

func storedFileOf(t *testing.T, write func(io.Writer) error) storedFile {
	var b bytes.Buffer
	f, err := blobstore.Describe(func(w io.Writer) error { return write(io.MultiWriter(w, &b)) })
	if err != nil {
		t.Fatal(err)
	}
	return storedFile{f, b.Bytes()}
}

// loraJob is a job of a group, and its model.
type loraJob struct {
	*group
	id                 string
	client             *client.Client
	model, delta, base storedFile
}

func newLoRAJob(g *group) *loraJob {
	t, j := g.t, &loraJob{group: g, id: g.submit(g.leader(), "lora")}
	tensors := []safetensors.Tensor{{Name: "frozen", Shape: []int{50_000}, F32: make([]float32, 50_000)}, {Name: "adapter", Shape: []int{1}, F32: []float32{7}}}
	j.base = storedFileOf(t, func(w io.Writer) error { return safetensors.Write(w, tensors[:1], nil) })
	j.model = storedFileOf(t, func(w io.Writer) error { return safetensors.Write(w, tensors, nil) })
	path := filepath.Join(t.TempDir(), "base")
	written := os.WriteFile(path, j.base.content, 0o644)
	parts, err := delta.Sources{Files: []delta.Base{{Name: "base", Path: path}}}.Split(j.model.File, tensors, nil)
	if err := errors.Join(written, err); err != nil {
		t.Fatal(err)
	}
	j.delta = storedFileOf(t, parts.Write)
	return j
}

// succeed stores the parts of the model through a coordinator, as a worker does. That worker is then lost.
func (j *loraJob) succeed(through string) {
	var err error
	if j.client, err = client.New(client.Config{Coordinators: []string{j.peers[through]}, Security: client.Security{Dialer: j.port}}); err != nil {
		j.t.Fatal(err)
	}
	j.t.Cleanup(func() { j.client.Close() })
	w := j.connect(&pb.Hello{WorkerId: "w1"})
	defer w.cancel()
	a := w.assignment()
	if err := j.commit(a.JobId, j.delta, j.base); err != nil {
		j.t.Fatal(err)
	}
	w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_JobDone{JobDone: &pb.JobDone{JobId: a.JobId, Generation: a.Generation, WeightsSha256: j.model.SHA256}}})
	j.eventually("end of the job", func() bool { return j.get(j.leader(), j.id).State == pb.JobState_JOB_STATE_SUCCEEDED })
}

// commit sends the model as some parts, or else whole.
func (j *loraJob) commit(id string, parts ...storedFile) error {
	request, files := &pb.CommitRequest{File: j.model.Part()}, map[string][]byte{j.model.SHA256: j.model.content}
	for _, f := range parts {
		request.Parts, files[f.SHA256] = append(request.Parts, f.Part()), f.content
	}
	return j.client.RestoreParts(j.ctx(), id, request, func(sum string) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files[sum])), nil })
}

func (j *loraJob) downloads(what string, want storedFile, download func(io.Writer) error) {
	j.t.Helper()
	var got bytes.Buffer
	if err := download(&got); err != nil || !bytes.Equal(got.Bytes(), want.content) {
		j.t.Errorf("%s: %d bytes, %v; want its %d bytes", what, got.Len(), err, want.Size)
	}
}

func TestFullLeaderRelaysAModelWithABase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Value
		g := newGroup(t, 3, func(c *Config) {
			c.Faults.Space = func() (free, total int64) {
				if full.Load() == c.ID {
					return 0, 1 << 40
				}
				return 1 << 40, 1 << 40
			}
		})
		j := newLoRAJob(g)
		full.Store(g.leader())
		j.succeed(g.follower())
		j.downloads("the model", j.model, func(w io.Writer) error { return j.client.Download(g.ctx(), j.id, w) })
		j.downloads("the delta", j.delta, func(w io.Writer) error { return j.client.DownloadWithoutBase(g.ctx(), j.id, w) })
		j.downloads("the base", j.base, func(w io.Writer) error { return j.client.DownloadBase(g.ctx(), j.id, j.base.SHA256, w) })
		if leader := g.leader(); leader != full.Load() || g.nodes[leader].c.files.Blobs.HasFile(j.base.File) {
			t.Errorf("the leader %s did not have to relay", leader)
		}
		nodes, err := j.client.Nodes(g.ctx())
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes.Coordinators {
			if slices.Contains(n.Backlog.GetNames(), j.id) != n.Leader {
				t.Errorf("only the leader lacks the model, but nodes has %v", n)
			}
			missing := -1.0
			for _, m := range g.nodes[n.Id].c.metrics() {
				if m.Name == "lockstep_blob_store_missing_files" {
					m.Read(func(value float64, _ ...string) { missing = value })
				}
			}
			if want := map[bool]float64{true: 2}[n.Leader]; missing != want {
				t.Errorf("the metric of %s has %v missing files, want %v", n.Id, missing, want)
			}
		}
	})
}

// During a restore the leader may adopt the self-contained copy from S3 before the parts of the backup arrive.
func TestOnlyItsOwnPartsReplaceAModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		j := newLoRAJob(g)
		j.succeed("c1")
		small := func(w io.Writer) error { return j.client.DownloadWithoutBase(g.ctx(), j.id, w) }
		if err := j.commit(j.id); err != nil {
			t.Fatal(err)
		}
		retrained := storedFileOf(t, func(w io.Writer) error {
			_, err := w.Write(append(bytes.Clone(j.delta.content[:j.delta.Size-1]), 1))
			return err
		})
		for _, parts := range [][]storedFile{{j.delta}, {j.base}, {retrained, j.base}} {
			if err := j.commit(j.id, parts...); err == nil || !strings.Contains(err.Error(), "cannot assemble the job's final model") {
				t.Errorf("%d wrong parts: %v", len(parts), err)
			}
		}
		j.downloads("the self-contained model", j.model, small)
		if err := j.commit(j.id, j.delta, j.base); err != nil {
			t.Fatal(err)
		}
		j.downloads("the delta", j.delta, small)
	})
}

// Users can get a pretrained model again, but not what they have trained.
func TestDeltaOutlivesItsBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		j := newLoRAJob(g)
		j.succeed("c1")
		copies, _ := filepath.Glob(filepath.Join(g.dirs["c1"], "*", "files", j.base.SHA256)) // the pattern is valid
		if len(copies) != 1 || os.WriteFile(copies[0], make([]byte, j.base.Size), 0o600) != nil {
			t.Fatalf("cannot damage the base in %v", copies)
		}
		if err := j.client.Download(g.ctx(), j.id, io.Discard); err == nil || !strings.Contains(err.Error(), "--without-base") {
			t.Errorf("download with a damaged base: %v", err)
		}
		g.eventually("word of the loss in the list of nodes", func() bool {
			nodes, _ := j.client.Nodes(g.ctx())
			return slices.Equal(nodes.GetJobsWithoutModel(), []string{j.id})
		})
		j.downloads("the delta", j.delta, func(w io.Writer) error { return j.client.DownloadWithoutBase(g.ctx(), j.id, w) })
	})
}

func TestGrownGroupSurvivesItsFounder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		j := newLoRAJob(g)
		j.succeed("c1")
		for _, id := range []string{"c2", "c3"} {
			g.joining(id)
			if err := j.client.AddCoordinator(g.ctx(), id, g.peers[id]); err != nil || !g.nodes[id].c.files.Blobs.HasFile(j.base.File) {
				t.Fatalf("%s was added without the model: %v", id, err)
			}
		}
		g.stop("c1")
		j.downloads("the model", j.model, func(w io.Writer) error { return g.backupClient().Download(g.ctx(), j.id, w) })
	})
}
