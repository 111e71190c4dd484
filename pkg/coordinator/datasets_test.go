package coordinator

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const flatsJob = `name: flats
data: {name: flats, format: csv, train: train.csv, target: price}
model: [dense: {units: 1, name: out}]
loss: mse
optimizer: sgd
epochs: 1
global_batch: 2
lanes: 2
`

const flats = "area,price\n10,100\n20,200\n30,310\n40,390\n"

// flatsUpload has one table with some more lines.
func flatsUpload(t *testing.T, more string) *blobstore.Upload {
	t.Helper()
	file := filepath.Join(t.TempDir(), "t.csv")
	if err := os.WriteFile(file, []byte(flats+more), 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := blobstore.PackNamed(t.Context(), "flats", map[string]string{"train.csv": file}, func(int64, int64) {})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// add sends files to one node and registers them at another.
func (g *group) add(to, at string, p *blobstore.Upload) *pb.AddDataResponse {
	g.t.Helper()
	if _, err := p.Send(g.ctx(), g.dial(to), func(int64, int64) {}); err != nil {
		g.t.Fatal(err)
	}
	answer, err := pb.NewDataSetsClient(g.dial(at)).Add(g.ctx(), &pb.AddDataRequest{Name: "flats", DataRoot: p.ID})
	if err != nil {
		g.t.Fatal(err)
	}
	return answer
}

// try checks a job on the leader, as Submit does, and returns the canonical job or the error.
func (g *group) try(root string, set ...string) (text string, err error) {
	g.t.Helper()
	op, err := g.nodes[g.leader()].c.checker.Receive(g.ctx(), &pb.SubmitRequest{JobYaml: []byte(flatsJob), FileName: "job.yaml", DataRoot: root, Overrides: set})
	if err != nil {
		return "", err
	}
	if !slices.Equal(op.Settings, set) {
		g.t.Errorf("the job has the settings %q, want %q", op.Settings, set)
	}
	return op.Data + "\n" + string(op.Spec), nil
}

// holders counts the nodes that have all files of some data.
func (g *group) holders(root string) (n int) {
	for _, node := range g.nodes {
		if node.c.files.Blobs.Has(root) {
			n++
		}
	}
	return n
}

// everywhere reports whether every node has the versions of the dataset, and has noted that it does.
func (g *group) everywhere(versions ...*blobstore.Upload) bool {
	for id, node := range g.nodes {
		for i, p := range versions {
			_, err := os.Stat(filepath.Join(g.dirs[id], "data-sets", cluster.DataRef("flats", i+1)))
			if err != nil || !node.c.files.Blobs.Has(p.ID) {
				return false
			}
		}
	}
	return true
}

func TestDataSets(t *testing.T) { synctest.Test(t, testDataSets) }

func testDataSets(t *testing.T) {
	g := newGroup(t, 3)
	leader, follower := g.leader(), g.follower()
	sets := pb.NewDataSetsClient(g.dial(follower))
	first, second := flatsUpload(t, ""), flatsUpload(t, "50,510\n")
	_, err := sets.Add(g.ctx(), &pb.AddDataRequest{Name: "flats", DataRoot: first.ID})
	if s := status.Convert(err); len(s.Details()) != 1 {
		t.Errorf("files that nobody has sent: %v", err)
	}
	if _, err := g.try(blobstore.Unsent); !errors.As(err, new(*intake.MissingData)) {
		t.Errorf("a job asks before its data are sent: %v", err)
	}
	if _, err := g.try("/"); err == nil || !strings.Contains(err.Error(), `job.yaml:2:14: data.name: the cluster has no dataset "flats"`) {
		t.Errorf("a job before its data: %v", err)
	}
	for _, c := range []struct {
		p       *blobstore.Upload
		version int32
		added   bool
	}{{first, 1, true}, {first, 1, false}, {second, 2, true}} {
		if got := g.add(follower, leader, c.p); got.Version.Version != c.version || got.Added != c.added || got.Version.Files != 1 {
			t.Errorf("got %v, want version %d, added %v", got, c.version, c.added)
		}
	}
	g.eventually("copy on every node", func() bool { return g.everywhere(first, second) })
	for _, c := range []struct{ set, want string }{
		{"epochs=2", "flats@2\n"}, {"data.name=flats@1", "flats@1\n"}, {"data.name=flats@1", `name: "flats@1"`},
	} {
		if got, err := g.try("/", c.set); err != nil || !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, %v; want %q", c.set, got, err, c.want)
		}
	}
	for set, want := range map[string]string{
		"data.name=flat":        `the cluster has no dataset "flat"; did you mean "flats"?`,
		"data.name=flats@7":     "the dataset flats has no version 7; the newest is 2",
		"data.train=trian.csv":  `the dataset flats@2 does not contain trian.csv; did you mean "train.csv"?`,
		"data.train=/etc/hosts": "/etc/hosts is not in the dataset flats",
		"data.name=Flats":       `"Flats" is not a valid dataset name`,
	} {
		if _, err := g.try("/", set); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", set, err, want)
		}
	}
	if _, err := sets.Remove(g.ctx(), &pb.RemoveDataRequest{Name: "flats", Version: 1}); err != nil {
		t.Fatal(err)
	}
	g.eventually("end of the removed files", func() bool { return g.holders(first.ID) == 0 })
	if all, err := sets.List(g.ctx(), &pb.ListDataRequest{}); err != nil || len(all.Versions) != 1 || all.Versions[0].Version != 2 || g.holders(second.ID) != 3 {
		t.Errorf("left: %v, %v", all, err)
	}
	if _, err := sets.Remove(g.ctx(), &pb.RemoveDataRequest{Name: "flast"}); status.Code(err) != codes.NotFound || !strings.Contains(err.Error(), `"flats"`) {
		t.Errorf("removing another name: %v", err)
	}
}

// The files of a removed dataset go from all disks, also if a job used them until then, and if a
// node was down.
func TestRemovedWhileDown(t *testing.T) { synctest.Test(t, testRemovedWhileDown) }

func testRemovedWhileDown(t *testing.T) {
	g := newGroup(t, 3)
	leader, down := g.leader(), g.follower()
	first, second := flatsUpload(t, ""), flatsUpload(t, "50,510\n")
	g.add(leader, leader, first)
	g.add(leader, leader, second)
	job, err := g.nodes[leader].c.propose(&cluster.Submit{Name: "a", Spec: []byte("a"), TrainManifest: []byte("{}"), Lanes: 4, MinWorkers: 1, MaxWorkers: 4,
		Epochs: 2, StepsPerEpoch: 10, Records: 40, Token: "a", Data: "flats@1", DataRoot: first.ID})
	if err != nil {
		t.Fatal(err)
	}
	g.eventually("copy on every node", func() bool { return g.everywhere(first, second) })
	g.stop(down)
	if _, err := pb.NewJobsClient(g.dial(leader)).Cancel(g.ctx(), &pb.CancelRequest{JobId: job}); err != nil {
		t.Fatal(err)
	}
	if _, err := pb.NewDataSetsClient(g.dial(leader)).Remove(g.ctx(), &pb.RemoveDataRequest{Name: "flats", Version: 1}); err != nil {
		t.Fatal(err)
	}
	g.eventually("end of the removed files", func() bool { return g.holders(first.ID) == 0 })
	g.start(down, nil)
	g.eventually("end of them on the node that was down", func() bool { return g.holders(first.ID) == 0 })
	if n := g.holders(second.ID); n != 3 {
		t.Errorf("%d nodes have the other version", n)
	}
}

// Two users who add other files to one name get a version each.
func TestDataSetOfTwoUsers(t *testing.T) { synctest.Test(t, testDataSetOfTwoUsers) }

func testDataSetOfTwoUsers(t *testing.T) {
	g := newGroup(t, 1)
	leader := g.leader()
	sets := pb.NewDataSetsClient(g.dial(leader))
	got := make(chan int32)
	for _, p := range []*blobstore.Upload{flatsUpload(t, ""), flatsUpload(t, "50,510\n")} {
		if _, err := p.Send(g.ctx(), g.dial(leader), func(int64, int64) {}); err != nil {
			t.Fatal(err)
		}
		ctx := g.ctx()
		go func() {
			answer, err := sets.Add(ctx, &pb.AddDataRequest{Name: "flats", DataRoot: p.ID})
			if err != nil {
				t.Error(err)
			}
			got <- answer.GetVersion().GetVersion()
		}()
	}
	if a, b := <-got, <-got; a+b != 3 || a == b {
		t.Errorf("versions %d and %d", a, b)
	}
}

// If every copy is lost, the error names the dataset, and adding the same files again helps.
func TestLostDataSet(t *testing.T) { synctest.Test(t, testLostDataSet) }

func testLostDataSet(t *testing.T) {
	g := newGroup(t, 1)
	leader := g.leader()
	p := flatsUpload(t, "")
	g.add(leader, leader, p)
	if err := g.nodes[leader].c.files.Blobs.Drop(p.ID); err != nil || g.holders(p.ID) != 1 {
		t.Fatalf("a registered dataset was dropped, %v", err)
	}
	files, err := filepath.Glob(filepath.Join(g.dirs[leader], "sent", "files", "*"))
	if err != nil || len(files) != 2 {
		t.Fatalf("%q, %v", files, err)
	}
	for _, f := range files {
		if err := os.Remove(f); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := g.try("/"); err == nil || !strings.Contains(err.Error(), "flats@1") || !strings.Contains(err.Error(), "`lockstep data add flats PATH`") {
		t.Errorf("lost data: %v", err)
	}
	if answer := g.add(leader, leader, p); answer.Added || answer.Version.Version != 1 {
		t.Errorf("adding them again: %v", answer)
	}
	if _, err := g.try("/"); err != nil {
		t.Error(err)
	}
}

// Weights to start from are the user's own, and come with the job.
func TestNamedDataWithWeights(t *testing.T) { synctest.Test(t, testNamedDataWithWeights) }

func testNamedDataWithWeights(t *testing.T) {
	g := newGroup(t, 1)
	leader := g.leader()
	g.add(leader, leader, flatsUpload(t, ""))
	var text bytes.Buffer
	if err := safetensors.Write(&text, []safetensors.Tensor{{Name: "out.bias", Shape: []int{1}, F32: []float32{1}}}, nil); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "w.safetensors")
	if err := os.WriteFile(file, text.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := g.try(dir, "start.weights=w.safetensors")
	if s := status.Convert(jobcheck.Refusal(err)); len(s.Details()) != 1 {
		t.Errorf("weights that were not sent: %v", err)
	}
	p, err := blobstore.Pack(t.Context(), dir, []string{file}, func(int64, int64) {})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Send(g.ctx(), g.dial(leader), func(int64, int64) {}); err != nil {
		t.Fatal(err)
	}
	got, err := g.try(p.ID, "start.weights=w.safetensors")
	if err != nil {
		t.Fatal(err)
	}
	_, yaml, _ := strings.Cut(got, "\n")
	if spec, err := job.Decode("again", []byte(yaml), nil); err != nil || spec.Start.SHA256 == "" || spec.Data.Name != "flats@1" {
		t.Errorf("%v:\n%s", err, got)
	}
}

// An interrupted transfer registers nothing, and the next one sends the rest.
func TestInterruptedDataSet(t *testing.T) { synctest.Test(t, testInterruptedDataSet) }

func testInterruptedDataSet(t *testing.T) {
	g := newGroup(t, 1)
	leader := g.leader()
	p := flatsUpload(t, strings.Repeat("50,510\n", 600_000)) // 4 MB
	ctx, cancel := context.WithCancel(g.ctx())
	defer cancel()
	stop := func(done, _ int64) {
		if done >= 2<<20 { // some of which are still on their way
			g.eventually("first part on the disk", func() bool { return g.nodes[leader].c.files.Blobs.Used() >= 1<<20 })
			cancel()
		}
	}
	if _, err := p.Send(ctx, g.dial(leader), stop); err == nil {
		t.Fatal("the transfer was not interrupted")
	}
	if all, err := pb.NewDataSetsClient(g.dial(leader)).List(g.ctx(), &pb.ListDataRequest{}); err != nil || len(all.Versions) > 0 {
		t.Errorf("registered: %v, %v", all, err)
	}
	first := int64(0)
	if _, err := p.Send(g.ctx(), g.dial(leader), func(done, _ int64) { first = cmp.Or(first, done) }); err != nil || first <= 1<<20 {
		t.Errorf("the next transfer began anew: %d bytes after its first message, %v", first, err)
	}
	if got := g.add(leader, leader, p); got.Version.Version != 1 {
		t.Errorf("%v", got)
	}
}

func TestDataSetWithoutRoom(t *testing.T) { synctest.Test(t, testDataSetWithoutRoom) }

func testDataSetWithoutRoom(t *testing.T) {
	g := newGroup(t, 1, func(c *Config) { c.SentData = 100 })
	_, err := flatsUpload(t, flats+flats).Send(g.ctx(), g.dial(g.leader()), func(int64, int64) {})
	if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "at most 100 bytes") ||
		!strings.Contains(err.Error(), "--sent-data") {
		t.Error(err)
	}
}

// A backup has the names of datasets, and the new coordinators get the files from a worker.
func TestDataSetsAfterRestore(t *testing.T) {
	p := flatsUpload(t, "")
	store, err := blobstore.NewStore(t.TempDir(), 0, nil) // of a worker that has trained with it
	if err != nil {
		t.Fatal(err)
	}
	var saved [][]byte
	synctest.Test(t, func(t *testing.T) {
		old := newGroup(t, 1)
		leader := old.leader()
		old.add(leader, leader, p)
		if err := store.Fetch(t.Context(), p.ID, []blobstore.Source{{Address: leader, Conn: old.dial(leader)}}, patient); err != nil {
			t.Fatal(err)
		}
		saved, _ = backup(t, pb.NewGroupClient(old.dial(leader)))
	})
	synctest.Test(t, func(t *testing.T) {
		other := newGroup(t, 1)
		other.add(other.leader(), "c1", p)
		if _, err := restore(t, pb.NewGroupClient(other.dial("c1")), saved...); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("restoring over datasets: %v", err)
		}
	})
	synctest.Test(t, func(t *testing.T) { restoreDataSets(t, saved, store, p) })
}

func restoreDataSets(t *testing.T, saved [][]byte, store *blobstore.Store, p *blobstore.Upload) {
	fresh := newGroup(t, 2)
	l := fresh.listen("")
	files := grpc.NewServer()
	pb.RegisterFilesServer(files, &blobstore.Server{Store: store})
	served := make(chan error, 1)
	go func() { served <- files.Serve(l) }()
	t.Cleanup(func() {
		files.Stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	fresh.connect(&pb.Hello{WorkerId: "w1", Address: l.Addr().String()})
	if _, err := restore(t, pb.NewGroupClient(fresh.dial(fresh.leader())), saved...); err != nil {
		t.Fatal(err)
	}
	fresh.eventually("copy on every node", func() bool { return fresh.holders(p.ID) == 2 })
}
