package web

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestBrowserCancelsAJob(t *testing.T) {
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
	b.run(`const file = document.querySelector('textarea'); file.value = 'data:\n  format: csv\n  name: old@3\nepochs: 1\n'; [...document.querySelectorAll('button')].find((e) => e.textContent === 'wine').click()`)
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
