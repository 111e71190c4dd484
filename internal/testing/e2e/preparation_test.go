package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// buildFaulty builds the program "faulty".
var buildFaulty = sync.OnceValue(func() error {
	if out, err := exec.Command("go", "build", "-o", program("faulty"), "./faulty").CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
})

const lineJob = `name: line
data: {format: csv, train: line.csv, target: y}
model: [dense: 4, relu, dense: 1]
loss: mse
optimizer: {sgd: {lr: 0.0001}}
global_batch: 8
lanes: 1
epochs: 1
`

// newFaultyCluster starts three coordinators of the program "faulty" with low limits, and no worker.
func newFaultyCluster(t *testing.T) *cluster {
	noError(t, buildFaulty())
	c := &cluster{t: t, dir: t.TempDir(), addresses: freeAddresses(t, 3), procs: map[string]*exec.Cmd{}}
	t.Cleanup(c.stop)
	peers := fmt.Sprintf("c1=%s,c2=%s,c3=%s", c.addresses[0], c.addresses[1], c.addresses[2])
	for i, address := range c.addresses {
		id := fmt.Sprint("c", i+1)
		c.start(id, program("faulty"), nil, "coordinator", "--id", id, "--listen", address, "--peers", peers,
			"--data-dir", filepath.Join(c.dir, id), "--prepare-memory", "0.25", "--prepare-timeout", "10s")
	}
	var err error
	c.client, err = client.New(client.Config{Coordinators: c.addresses, Patience: time.Minute})
	noError(t, err)
	return c
}

// Jobs that exhaust memory or time in preparation, or panic there, are refused by themselves.
func TestNoJobEndsACoordinator(t *testing.T) {
	tier.From(t, tier.All)
	c, root := newFaultyCluster(t), hubtest.Folder(t, "llama")
	var table strings.Builder
	for i := range 800 {
		fmt.Fprintf(&table, "%d,%d\n", i%10, i%10*2)
	}
	hubtest.Write(t, root, "line.csv", "x,y\n"+table.String())
	hubtest.Write(t, root, "job.yaml", lineJob)
	hubtest.Write(t, root, "tokenizer_config.json", `{"eos_token": "[SEP]"}`)
	hubtest.Write(t, root, "chats.jsonl", strings.Repeat(`{"prompt": "w4", "completion": "w5"}`+"\n", 20))
	request := func(text string, set ...string) *pb.SubmitRequest {
		return &pb.SubmitRequest{JobYaml: []byte(text), DataRoot: root, Overrides: set}
	}
	refused := func(r *pb.SubmitRequest, want string) {
		_, err := c.client.Submit(t.Context(), r)
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != codes.InvalidArgument || !strings.Contains(e.Message, want) {
			t.Errorf("%v: got %v, want %s", r.Overrides, err, want)
		}
	}
	const chat = "name: chat\nmodel: ./\ndata: {format: language, train: chats.jsonl, template: '{{ messages[0].content * 1000000000000 }}'}"
	refused(request(chat), "data.template: chat template: the template exceeds its limits") // without workers

	for _, id := range []string{"w1", "w2"} {
		c.start(id, program("faulty"), nil, append([]string{"worker"}, c.workerArgs(id)...)...)
	}
	other := c.submit(filepath.Join(root, "job.yaml"), "epochs=10000", "model[0].dense=2000")
	c.until("the other job runs", func() bool {
		j, _ := c.client.Job(c.context(), other)
		return j.GetState() == pb.JobState_JOB_STATE_RUNNING
	})
	var all sync.WaitGroup
	for layer, want := range map[string]string{"greedy": "out of memory (the limit is 0.25 GiB)", "hanging": "no progress for 10s",
		"panicking": "panic: boom", "crashing": "panic: boom elsewhere"} {
		all.Go(func() { refused(request(lineJob, "model[1]="+layer), "job.yaml: "+want+", while fitting the model") })
	}
	defer all.Wait()
	checkTrialFailsAlone(c, request(lineJob))
	all.Wait()

	before, err := c.client.Job(c.context(), other)
	noError(t, err)
	c.until("the other job goes on", func() bool {
		j, err := c.client.Job(c.context(), other)
		if err != nil || j.GetState() != pb.JobState_JOB_STATE_RUNNING {
			t.Fatalf("the other job: %v, %s, %v", j.GetState(), j.GetError(), err)
		}
		return j.GetCursor().String() != before.GetCursor().String()
	})
	c.until("three coordinators are alive", func() bool {
		nodes, _ := c.client.Nodes(c.context())
		return len(slices.DeleteFunc(nodes.GetCoordinators(), func(n *pb.Coordinator) bool { return !n.GetAlive() })) == 3
	})
}

// checkTrialFailsAlone runs a search in which one trial exhausts memory.
func checkTrialFailsAlone(c *cluster, job *pb.SubmitRequest) {
	const section = "search: {method: grid, halving: false, fields: {'model[1]': [greedy, tanh, relu]}}"
	made, err := c.client.SubmitSearch(c.context(), &pb.SubmitSearchRequest{Job: job, SearchYaml: []byte(section)})
	noError(c.t, err)
	var search *pb.Search
	noError(c.t, c.client.WatchSearch(c.context(), made.SearchId, func(s *pb.Search) error { search = s; return nil }))
	if search.GetState() != pb.JobState_JOB_STATE_SUCCEEDED || len(search.Trials) != 4 {
		c.t.Fatalf("the search: %v", search)
	}
	for _, trial := range search.Trials {
		greedy := slices.Contains(trial.Settings, "model[1]=greedy")
		if greedy != strings.Contains(trial.Error, "out of memory") || !greedy && trial.Error != "" {
			c.t.Errorf("trial %v", trial)
		}
	}
}
