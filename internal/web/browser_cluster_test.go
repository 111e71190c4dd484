//go:build browser

package web

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestBrowserCancelsAJob(t *testing.T) {
	tier.Browser(t) // a later skip would leave the run open
	s := runs.Store{Dir: t.TempDir()}
	r, err := s.Begin(runs.Run{ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Update(&pb.Job{Id: "a", State: pb.JobState_JOB_STATE_RUNNING}, nil); err != nil {
		t.Fatal(err)
	}
	told := make(chan string, 1)
	b := open(t, Config{Runs: s, Cluster: cluster{told}})
	b.run(`location.hash = '#/run/a'`)
	b.wait(`document.querySelector('.buttons button')?.textContent === 'Cancel'`)
	b.run(`document.querySelector('.buttons button').click()`)
	select {
	case got := <-told:
		if got != "cancel a" {
			t.Errorf("the cluster is told to %s", got)
		}
	case <-b.ctx.Done():
		t.Error("the cluster is told nothing")
	}
	if err := r.Close(nil, ""); err != nil {
		t.Fatal(err)
	}
	b.wait(`![...document.querySelectorAll('.buttons button')].some((e) => e.textContent === 'Cancel')`)
}

// The web UI of the cluster says what a worker does, and to whom it sends in the ring.
func TestBrowserShowsTheCluster(t *testing.T) {
	tier.Browser(t) // a later skip would leave the run open
	s := runs.Store{Dir: t.TempDir()}
	r, err := s.Begin(runs.Run{ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Update(&pb.Job{Id: "a", Owner: "anna", State: pb.JobState_JOB_STATE_RUNNING, Members: []*pb.Member{{WorkerId: "w1"}, {WorkerId: "w2"}}}, nil); err != nil {
		t.Fatal(err)
	}
	users := func() []*pb.UserLimit {
		return []*pb.UserLimit{{Jobs: new(int32(3))}, {User: "anna", Workers: new(int32(4)), WorkersNow: 2, JobsNow: 1}}
	}
	b := open(t, Config{Runs: s, Cluster: cluster{nil}, Users: users})
	b.run(`location.hash = '#/cluster'`)
	b.wait(`document.querySelector('.phases')?.ariaLabel === 'forward 20 ms, backward 30 ms'`)
	for _, text := range []string{"50 ms", "1,000 per s", "5 MB/s → w2", "1.5 GiB of 4 GiB", "w1 w2anna", "anna2 of 41", "all othersno limitup to 3 each"} {
		b.wait(`document.body.textContent.includes('` + text + `')`)
	}
	b.check(r.Close(nil, ""))
}

// hundred is a cluster of 100 workers: 64 train a job with long steps, 24 another, 10 are free and 2 lost.
type hundred struct{ cluster }

func (hundred) Nodes(context.Context) (*pb.NodesResponse, error) {
	nodes := &pb.NodesResponse{Coordinators: []*pb.Coordinator{{Id: "c1", Alive: true, Leader: true}}}
	for i := range 100 {
		w := &pb.Worker{Id: fmt.Sprint("w", i+1), Alive: i < 98, Threads: 16, MemoryLimitBytes: 64 << 30, Isa: "avx512", Address: fmt.Sprintf("10.0.0.%d:7400", i+1),
			LastSeen: timestamppb.Now(), Load: &pb.Load{MemoryBytes: 1 << 30}}
		switch {
		case i < 64:
			w.JobId, w.Lanes, w.Load.RecordsPerSecond = "chats", []int32{int32(2 * i), int32(2*i + 1)}, 0.005
			w.Load.StepSeconds, w.Load.RingBytesPerSecond = map[string]float64{"forward": 120, "backward": 150, "waiting": 150}, 110e6
		case i < 88:
			w.JobId, w.Lanes, w.Load.RecordsPerSecond = "photos", []int32{int32(i - 64)}, 40
			w.Load.StepSeconds, w.Load.RingBytesPerSecond = map[string]float64{"data": 0.01, "forward": 0.06, "backward": 0.11, "waiting": 0.02, "update": 0.01}, 900e6
		}
		if i == 16 {
			w.Load.StepSeconds = map[string]float64{"forward": 190, "backward": 230}
		}
		nodes.Workers = append(nodes.Workers, w)
	}
	return nodes, nil
}

// With 100 workers the page fits the window, has totals, and opens the workers of a job on a click.
func TestBrowserShowsAHundredWorkers(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	nodes, _ := hundred{}.Nodes(t.Context())
	for id, fraction := range map[string]float64{"chats": 0.37, "photos": 0} {
		j := &pb.Job{Id: id, State: pb.JobState_JOB_STATE_RUNNING, Epochs: 1, StepsPerEpoch: 10, Cursor: &pb.Cursor{Step: 3}, StepFraction: fraction,
			StartedAt: timestamppb.Now()}
		for _, w := range nodes.Workers {
			if w.JobId == id {
				j.Members = append(j.Members, &pb.Member{WorkerId: w.Id})
			}
		}
		r, err := s.Begin(runs.Run{ID: id, SecondsLeft: 663 * 60})
		if err == nil {
			defer r.Close(nil, "")
			err = r.Update(j, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	b := open(t, Config{Runs: s, Cluster: hundred{}})
	b.run(`location.hash = '#/cluster'`)
	for _, text := range []string{"Workers98Training88Free10Lost or faulty2Threads in use1,408 of 1,568Memory98 GiB of 6.13 TiBJobs running2", "33 %",
		"step 4 of 10 at 37 %11 h 3 min64 workers", "64 workerschats1280.32 per s7 min", "straggler: w17", "24 workersphotos24960 per s", "10 workersfree", "w99lost"} {
		b.wait(`document.body.textContent.includes('` + text + `')`)
	}
	b.wait(`document.querySelector('.page').lastElementChild.previousSibling.getBoundingClientRect().bottom < innerHeight && [...document.querySelectorAll('.wide')].every((e) => e.scrollWidth <= e.clientWidth)`)
	b.run(`document.querySelector('.fold').focus(); document.activeElement.click(); var drawn = document.querySelector('.workers')`)
	b.wait(`!drawn.isConnected`) // the next look keeps the group open, and the focus
	b.wait(`document.querySelector('.workers tbody').rows.length === 65 && document.activeElement.ariaExpanded === 'true'`)
	b.wait(`document.querySelector('.workers tbody').rows[2].textContent.startsWith('w2alive20.005 per s7 min110 MB/s → w3')`)
	b.run(`location.hash = '#/run/chats'`)
	b.wait(`document.querySelector('.progress')?.textContent === 'epoch 1 of 1, step 4 of 10 at 37 %, 11 h 3 min left'`)
}

// The datasets of the cluster are listed, and a job file names one after a click.
func TestBrowserOffersDataSets(t *testing.T) {
	data := func() []*pb.DataVersion {
		return []*pb.DataVersion{{Name: "wine", Version: 1, Files: 2, Bytes: 3 << 20, Jobs: []string{"wine-7"}}, {Name: "wine", Version: 2}}
	}
	b := open(t, Config{Runs: runs.Store{Dir: t.TempDir()}, Cluster: cluster{nil}, Data: data})
	b.run(`location.hash = '#/cluster'`)
	b.wait(`document.body.textContent.includes('wine@123 MiB') && document.body.textContent.includes('wine-7')`)
	b.run(`location.hash = '#/submit'`)
	b.wait(`[...document.querySelectorAll('button')].filter((e) => e.textContent === 'wine').length === 1`)
	b.run(`[...document.querySelectorAll('button')].find((e) => e.textContent === 'wine').click()`)
	b.wait(`document.querySelector('textarea').value.includes('data: {name: wine, format: csv')`)
	b.run(`const file = document.querySelector('textarea'); file.value = 'data:\n  format: csv\n  name: old@3\nepochs: 1\n'; file.dispatchEvent(new Event('input')); [...document.querySelectorAll('button')].find((e) => e.textContent === 'wine').click()`)
	b.wait(`document.querySelector('textarea').value === 'data:\n  format: csv\n  name: wine\nepochs: 1\n'`)
}

func TestBrowserMarksMistakes(t *testing.T) {
	b := open(t, Config{Runs: runs.Store{Dir: t.TempDir()}, Cluster: cluster{nil}})
	b.wait(`document.querySelector('nav a[href="#/submit"]')`)
	b.run(`document.querySelector('nav a[href="#/submit"]').click()`)
	b.wait(`document.querySelector('textarea')`)
	b.run(`const file = document.querySelector('textarea'); file.value = 'name: a\nepoch: 1\n'; file.dispatchEvent(new Event('input')); document.querySelector('button.main').click()`)
	b.wait(`document.querySelector('.lines .wrong')?.textContent === '2' && document.querySelector('.problem').textContent.includes('unknown field')`)
	b.run(`document.querySelector('.problem').click()`)
	b.wait(`document.activeElement.selectionStart === 'name: a\n'.length`)
	b.run(`file.value = 'name: a\nepochs: 1\n'; file.dispatchEvent(new Event('input')); document.querySelector('button.main').click()`)
	b.wait(`document.querySelector('.good a')?.getAttribute('href') === '#/run/a'`)
}

// slowCluster passes on each submitted job, and answers when it is told to.
type slowCluster struct {
	cluster
	jobs    chan *pb.SubmitRequest
	answers chan error
}

func (c slowCluster) Submit(ctx context.Context, r *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	c.jobs <- r
	select {
	case err := <-c.answers:
		return &pb.SubmitResponse{JobId: "b"}, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestBrowserListsJobsThatAreNotQueued(t *testing.T) {
	pending := func(context.Context) []*pb.PendingJob {
		return []*pb.PendingJob{{Id: "photos-1", Owner: "anna", Phase: "preparing", Progress: &pb.SubmissionProgressResponse{Doing: "decoding", Done: 1, Total: 4}}}
	}
	b := open(t, Config{Runs: runs.Store{Dir: t.TempDir()}, Cluster: slowCluster{}, Pending: pending})
	b.run(`location.hash = '#/cluster'`)
	for _, text := range []string{"photos-1", "anna", "preparing", "decoding: 25%", "Cancel"} {
		b.shows("article", text)
	}
}

func TestBrowserAsksForAllMachines(t *testing.T) {
	c := slowCluster{jobs: make(chan *pb.SubmitRequest, 1), answers: make(chan error, 1)}
	b := open(t, Config{Runs: runs.Store{Dir: t.TempDir()}, Cluster: c})
	b.run(`location.hash = '#/submit'`)
	b.wait(`!!document.querySelector('#all-machines')`)

	for _, want := range []string{"", "scale.machines=all", ""} {
		c.answers <- nil
		b.run(`document.querySelector('button.main').click()`)
		b.wait(`document.querySelector('.result').textContent === 'Submitted: b'`)
		if got := strings.Join((<-c.jobs).Overrides, " "); got != want {
			t.Errorf("the overrides are %q, want %q", got, want)
		}
		b.run(`document.querySelector('#all-machines').click()`)
	}
}

func TestBrowserSubmitsAgainWithTheOldData(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	r, err := s.Begin(runs.Run{ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	const file = "name: a\ndata: {train: line.csv, target: price}\n"
	c := slowCluster{jobs: make(chan *pb.SubmitRequest, 1), answers: make(chan error, 1)}
	if err := errors.Join(r.Update(&pb.Job{Id: "a", SpecYaml: []byte(file), State: pb.JobState_JOB_STATE_SUCCEEDED}, nil), r.Close(nil, "")); err != nil {
		t.Fatal(err)
	}
	b := open(t, Config{Runs: s, Cluster: c, DataRoot: func(job string) (string, error) { return "sha256:of-" + job, nil },
		Progress: func(context.Context, string) (*pb.SubmissionProgressResponse, error) {
			return &pb.SubmissionProgressResponse{Doing: "reading line.csv", Done: 1200}, nil
		}})
	click := func(text string) {
		button := `[...document.querySelectorAll('button')].find((e) => e.textContent === '` + text + `' && !e.disabled)`
		b.wait(`!!` + button)
		b.run(button + `.click()`)
	}
	submit := func(root string) {
		click("Submit")
		select {
		case got := <-c.jobs:
			if got.DataRoot != root || string(got.JobYaml) != file || got.RequestId == "" {
				t.Errorf("submitted %v, want the data root %s", got, root)
			}
		case <-b.ctx.Done():
			t.Fatal("nothing is submitted")
		}
	}
	b.run(`location.hash = '#/run/a'`)
	click("Edit and submit again")
	b.wait(`!!document.querySelector('.source')?.textContent.includes('Uses the data of a')`)
	submit("sha256:of-a")
	b.wait(`document.querySelector('.result').textContent.includes('reading line.csv: 1,200')`)
	c.answers <- nil
	b.wait(`document.querySelector('.result').textContent === 'Submitted: b'`)
	click("Use a folder instead")
	submit("/")
	c.answers <- nil
	b.wait(`document.querySelector('.result').textContent === 'Submitted: b'`)
}

func TestBrowserShowsOnlyTheCurrentReason(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	b := open(t, Config{Runs: s, Cluster: cluster{nil}})
	r, err := s.Begin(runs.Run{ID: "a"})
	b.check(err)
	defer r.Close(nil, "")

	for _, c := range []struct {
		state              pb.JobState
		reason, row, title string
	}{
		{pb.JobState_JOB_STATE_QUEUED, "waiting for workers", "waiting for workers", "aqueuedwaiting for workers"},
		{pb.JobState_JOB_STATE_RUNNING, "ready: 2 free, 1 needed", "–", "arunning 0 %"},
		{pb.JobState_JOB_STATE_WAITING, "waiting for its client", "waiting for its client", "awaitingwaiting for its client"},
	} {
		j := &pb.Job{Id: "a", State: c.state, Reason: c.reason}
		if c.state == pb.JobState_JOB_STATE_WAITING {
			j.Wait = &pb.Wait{Kind: pb.Wait_KIND_CALLBACK}
		}
		b.check(r.Update(j, nil))
		b.run(`location.hash = '#/cluster'`)
		b.wait(`document.querySelector('tr:has(progress) td:nth-child(3)').textContent === '` + c.row + `'`)
		b.run(`location.hash = '#/run/a'`)
		b.wait(`document.querySelector('.title').textContent === '` + c.title + `'`)
	}
	b.wait(`!document.querySelector('.buttons').textContent.includes('Resume')`)
}
