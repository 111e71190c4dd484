package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/transport/session/sessiontest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const realJob = `
name: points
seed: 3
data: {format: csv, train: train.csv, test: test.csv, target: c, columns: {c: category}}
model: [{dense: 8}, relu, {dropout: 0.2}, {dense: 2}]
loss: cross_entropy
optimizer: {adam: {lr: 0.05}}
steps: 14
global_batch: 10
lanes: 3
metrics: [accuracy]
checkpoint: {every: 4}
`

// realAssignment creates a dataset and returns an assignment of realJob, without members.
func realAssignment(t *testing.T) *pb.Assignment {
	t.Helper()
	root := t.TempDir()
	for name, n := range map[string]int{"train.csv": 64, "test.csv": 21} {
		text := "x,y,c\n"
		for i := range n {
			x, y := draw(int64(i), int64(n), 0), draw(int64(i), int64(n), 1)
			text += fmt.Sprintf("%.4f,%.4f,%v\n", x, y, x*y > 0)
		}
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return assignmentOf(t, realJob, root)
}

// assignmentOf returns an assignment, without members, of a job with training and test data.
func assignmentOf(t *testing.T, text, root string) *pb.Assignment {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte(text), nil)
	if err != nil {
		t.Fatal(err)
	}
	train, test, err := dataset.Build(t.Context(), spec.Data, root)
	if err != nil {
		t.Fatal(err)
	}
	return &pb.Assignment{
		JobId: "points-1", Generation: 1, SpecYaml: spec.Canonical(), DataRoot: root,
		TrainManifest: train.Encode(), TestManifest: test.Encode(),
	}
}

// realCluster runs real workers and a fake coordinator, which assigns the job once all have
// connected. It returns the report of rank 0, the workers' greetings and their directories.
func realCluster(t *testing.T, a *pb.Assignment, isas []string) (*pb.JobDone, []*pb.Hello, []string) {
	t.Helper()
	hellos := make(chan *pb.Hello, len(isas))
	assigned := make(chan struct{})
	done := make(chan *pb.JobDone, len(isas))
	var greeted sync.Map
	c := sessiontest.Start(t, func(_ int, hello *pb.Hello, stream pb.Sessions_ConnectServer) error {
		if _, again := greeted.LoadOrStore(hello.WorkerId, true); !again { // one that waits long for the others connects again
			hellos <- hello
		}
		<-assigned
		if err := stream.Send(&pb.ConnectResponse{Message: &pb.ConnectResponse_Assignment{Assignment: a}}); err != nil {
			return err
		}
		for {
			m, err := stream.Recv()
			if err != nil {
				return err
			}
			switch m := m.Message.(type) {
			case *pb.ConnectRequest_JobDone:
				done <- m.JobDone
			case *pb.ConnectRequest_JobFailed:
				t.Errorf("job failed: %s", m.JobFailed.Error)
			case *pb.ConnectRequest_RingBroken:
				t.Errorf("ring broken: %s", m.RingBroken.Error)
			}
		}
	})
	var dirs []string
	for i, isa := range isas {
		dirs = append(dirs, t.TempDir())
		conf := Config{ID: fmt.Sprintf("w%d", i), Coordinators: []string{c.Address}, Listen: "127.0.0.1:0",
			DataDir: dirs[i], Threads: 1, ISA: isa, Audit: filepath.Join(dirs[i], "audit")}
		sessiontest.Background(t, func(ctx context.Context) error { return Run(ctx, conf) })
	}
	spec, err := job.Decode("job.yaml", a.SpecYaml, nil)
	if err != nil {
		t.Fatal(err)
	}
	var all []*pb.Hello
	for _, lanes := range shard.AssignLanes(spec.Lanes, len(isas), nil) {
		hello := sessiontest.Within(t, "hello", hellos)
		all = append(all, hello)
		m := &pb.Member{WorkerId: hello.WorkerId, Address: hello.Address}
		for _, l := range lanes {
			m.Lanes = append(m.Lanes, int32(l))
		}
		a.Members = append(a.Members, m)
	}
	close(assigned)
	return sessiontest.Within(t, "job done", done), all, dirs
}

// With real networks, data, rings and files, the bits do not depend on the number of workers,
// and every worker has the same model.
func TestRealWorkers(t *testing.T) {
	one, _, _ := realCluster(t, realAssignment(t), []string{""})
	if n := len(one.History); n != 2 || one.History[1].GlobalStep != 14 || one.History[1].RepeatedSteps != 0 || one.History[1].GetTestMetrics()["accuracy"] == 0 {
		t.Fatalf("history of one worker: %v", one.History)
	}
	a := realAssignment(t)
	two, hellos, dirs := realCluster(t, a, []string{"", "portable"})
	if two.WeightsSha256 != one.WeightsSha256 {
		t.Errorf("weights of two workers %.12s, of one %.12s", two.WeightsSha256, one.WeightsSha256)
	}
	check(t, resultOf(one), resultOf(two))
	for i, dir := range dirs {
		_, metadata, entry, err := checkpoint.LoadModel(filepath.Join(dir, "models", "points-1.safetensors"))
		if err != nil || entry.SHA256 != one.WeightsSha256 || !strings.Contains(metadata["lockstep.fit"], "columns") {
			t.Errorf("worker %d: model %.12s with metadata %v (%v), want %.12s", i, entry.SHA256, metadata, err, one.WeightsSha256)
		}
		// A worker writes its checkpoints in the background, so the last one may follow another worker's report.
		state, at, _, err := checkpoint.Latest(filepath.Join(dir, "checkpoints"), "points-1")
		for end := time.Now().Add(30 * time.Second); at.Cursor != (checkpoint.Cursor{Epoch: 2}) && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond)
			state, at, _, err = checkpoint.Latest(filepath.Join(dir, "checkpoints"), "points-1")
		}
		if err != nil || state == nil || at.Cursor != (checkpoint.Cursor{Epoch: 2}) {
			t.Errorf("worker %d: newest checkpoint at %v (%v), want the end", i, at.Cursor, err)
		}
	}
	if hellos[0].Speed <= 0 {
		t.Errorf("the worker reports a speed of %v", hellos[0].Speed)
	}
	fetchModel(t, hellos[1].Address, dirs)
	examineModel(t, hellos[1].Address, a, two.History[1].GetTestMetrics()["accuracy"])
	exactlyOnce(t, dirs)
}

// examineModel lets a worker examine the model, which must do as well as in training.
func examineModel(t *testing.T, address string, a *pb.Assignment, accuracy float64) {
	t.Helper()
	conn, err := grpc.NewClient(address, sessiontest.Plain()...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	answer, err := pb.NewInspectionClient(conn).Examine(ctx, &pb.ExamineRequest{Job: a, BudgetMs: 30_000})
	if err != nil {
		t.Fatal(err)
	}
	var e model.Examination
	if err := json.Unmarshal(answer.Examination, &e); err != nil {
		t.Fatal(err)
	}
	right := e.Confusion[0][0] + e.Confusion[1][1]
	if e.Data != "test" || e.Records != 21 || math.Abs(float64(right)/21-accuracy) > 1e-9 {
		t.Errorf("%d of %d %s records are right, but the accuracy is %v", right, e.Records, e.Data, accuracy)
	}
	if _, err := pb.NewInspectionClient(conn).Examine(ctx, &pb.ExamineRequest{Job: &pb.Assignment{JobId: "other-1"}}); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("an unknown job: %v", err)
	}
}

// fetchModel downloads the model through the peer service, as the coordinator does.
func fetchModel(t *testing.T, address string, dirs []string) {
	t.Helper()
	conn, err := grpc.NewClient(address, sessiontest.Plain()...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	get := func(job string) ([]byte, error) {
		stream, err := pb.NewPeerClient(conn).FetchModel(ctx, &pb.FetchModelRequest{JobId: job})
		if err != nil {
			return nil, err
		}
		first, err := stream.Recv()
		if err == nil && int64(len(first.Data)) != first.TotalBytes {
			t.Errorf("first chunk of a small model: %d bytes of %d", len(first.Data), first.TotalBytes)
		}
		return first.GetData(), err
	}
	want, err := os.ReadFile(filepath.Join(dirs[0], "models", "points-1.safetensors"))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := get("points-1"); err != nil || string(got) != string(want) {
		t.Errorf("model over the peer service: %d bytes (%v), want the file's %d", len(got), err, len(want))
	}
	for job, code := range map[string]codes.Code{"other-1": codes.NotFound, "../x": codes.InvalidArgument, "": codes.InvalidArgument} {
		if _, err := get(job); status.Code(err) != code {
			t.Errorf("model of %q: %v, want %v", job, err, code)
		}
	}
}

// Its server may be stopped before it has begun to serve.
func TestWorkerStopsCleanlyAtOnce(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	conf := Config{ID: "w", Coordinators: []string{"127.0.0.1:0"}, Listen: "127.0.0.1:0", DataDir: t.TempDir(), Threads: 1}
	conf.Faults.Speed = 1 // saves measuring it
	for range 100 {
		if err := Run(ctx, conf); err != nil && !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
}
