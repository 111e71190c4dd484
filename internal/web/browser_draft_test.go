//go:build browser

package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/testing/browser"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// tableCluster simulates a cluster that proposes a job for the first uploaded table. It passes on each job whose files
// it has, and answers when it is told to.
type tableCluster struct {
	slowCluster
	store *memoryFiles
}

func (tableCluster) CheckRoom(context.Context, *pb.SubmitRequest) error { return nil }

func (c tableCluster) Describe(_ context.Context, r *pb.DescribeUploadRequest) (*pb.DescribeUploadResponse, error) {
	file := r.Upload.Files[0]
	header, _ := c.store.get(file.Sha256)
	columns := strings.Split(string(header), ",")
	if len(columns) == 1 {
		return nil, errors.New(file.Path + " is broken; use " + remedy.Set("data.header", false))
	}
	target := cmp.Or(r.Target, columns[len(columns)-1])
	return &pb.DescribeUploadResponse{JobYaml: proposal(file.Path, target), Columns: columns, Target: target, Splits: []*pb.UploadSplit{{Name: "train", Path: file.Path}}}, nil
}

func proposal(path, target string) string {
	return fmt.Sprintf("data:\n  train: %s\n  target: %s\n", path, target)
}

func (c tableCluster) Submit(ctx context.Context, r *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	if r.Upload != nil && len(r.Upload.Files) == 0 {
		return nil, &MissingFiles{Message: "no files"}
	}
	answer, err := c.slowCluster.Submit(ctx, r)
	if errors.Is(err, http.ErrAbortHandler) {
		panic(err) // The server closes the connection without an answer.
	}
	return answer, err
}

// draftTab is the Submit page of a tableCluster, which has the dataset 2024 and the finished job "old".
type draftTab struct {
	*tab
	cluster tableCluster
}

func openDraft(t *testing.T) draftTab {
	s := runs.Store{Dir: t.TempDir()}
	record(t, s, "old", "digits", 0.75)
	c := tableCluster{slowCluster{jobs: make(chan *pb.SubmitRequest, 1), answers: make(chan error)}, &memoryFiles{content: map[string][]byte{}}}
	b := open(t, Config{Runs: s, Cluster: c, Uploads: c, Files: c.store, Data: func() []*pb.DataVersion { return []*pb.DataVersion{{Name: "2024", Version: 1}} }})
	b.run(`location.hash = '#/submit'`)
	b.wait(`document.querySelector('textarea')`)
	return draftTab{b, c}
}

// chooseTable chooses a file that consists of a header, and waits for the cluster's answer.
func (b draftTab) chooseTable(name, header string) {
	b.t.Helper()
	b.choose("files", name, map[string][]byte{name: []byte(header)})
	b.wait(`!document.querySelector('fieldset').disabled`)
}

func (b *tab) clickButton(text string) {
	b.t.Helper()
	b.wait(fmt.Sprintf(`![...document.querySelectorAll('main button, main a')].find((e) => e.textContent === %q && e.checkVisibility() && !e.matches(':disabled')).click()`, text))
}

func (b *tab) reloadPage() {
	b.t.Helper()
	b.run(`window.stale = true; setTimeout(() => location.reload())`)
	b.wait(`!window.stale && document.querySelector('main > *:not(noscript)')`)
}

// received returns the next job that the cluster gets.
func (b draftTab) received() *pb.SubmitRequest {
	b.t.Helper()
	select {
	case r := <-b.cluster.jobs:
		return r
	case <-b.ctx.Done():
		b.t.Fatal("nothing is submitted")
		return nil
	}
}

// trains clicks Submit, and checks that the cluster gets this job file with this file only. The cluster then gives the
// answer.
func (b draftTab) trains(job, file string, answer error) {
	b.t.Helper()
	b.clickButton("Submit")
	r := b.received()
	if string(r.JobYaml) != job {
		b.t.Errorf("the job is\n%s\nwant\n%s", r.JobYaml, job)
	}
	if files := r.Upload.GetFiles(); len(files) != 1 || files[0].Path != file {
		b.t.Errorf("the job's files are %v, want only %s", files, file)
	}
	b.cluster.answers <- answer
	b.wait(`!document.querySelector('fieldset').disabled`)
}

func TestBrowserKeepsTheTarget(t *testing.T) {
	b := openDraft(t)
	b.chooseTable("iris.csv", "species,lenght,width")
	b.run(`document.querySelector('select').focus()`)
	b.press(kb.ArrowUp, kb.ArrowUp)
	b.shows("textarea", "target: species")
	b.wait(`document.activeElement.tagName === 'SELECT'`)
	b.trains(proposal("iris.csv", "species"), "iris.csv", errors.New("a column is misnamed"))

	b.chooseTable("iris-2.csv", "kind,length,width")
	b.shows(".splits", `These data have no column "species", so the job predicts "width".`)
	b.chooseTable("iris.csv", "species,length,width")
	b.trains(proposal("iris.csv", "species"), "iris.csv", nil)
}

func TestBrowserTrainsOnTheLastChosenData(t *testing.T) {
	b := openDraft(t)
	b.chooseTable("broken.csv", "x")
	b.shows(".result", "broken.csv is broken; use `data.header: false`")
	b.chooseTable("a.csv", "x,y")
	b.wait(`!document.querySelector('.result').textContent`)

	// An edit stays with its table, also if that is corrected.
	edited := proposal("a.csv", "y") + "epochs: 2\n"
	b.write(edited)
	b.chooseTable("a.csv", "w,x,y")
	b.trains(edited, "a.csv", nil)

	b.chooseTable("data.csv", "x,z")
	b.trains(proposal("data.csv", "z"), "data.csv", nil)

	// A target that the user has typed is kept too.
	b.write(proposal("data.csv", "x"))
	b.chooseTable("newer.csv", "x,z")
	b.trains(proposal("newer.csv", "x"), "newer.csv", nil)

	b.clickButton("2024")
	b.shows("textarea", `name: "2024"`)
	b.wait(`!document.querySelector('.source').textContent.includes('newer.csv')`)
	b.chooseTable("data.csv", "x,z")
	b.trains(proposal("data.csv", "x"), "data.csv", nil)

	b.run(`location.hash = '#/run/old'`)
	b.clickButton("Edit and submit again")
	b.shows(".source", "Uses the data of old")
	b.chooseTable("c.csv", "v,w")
	b.trains(proposal("c.csv", "w"), "c.csv", nil)
}

func TestBrowserQueuesADraftOnce(t *testing.T) {
	b := openDraft(t)
	b.chooseTable("a.csv", "x,y")
	b.clickButton("Submit")
	first := b.received()
	repeats := func(after string) {
		t.Helper()
		if r := b.received(); r.String() != first.String() {
			t.Errorf("after %s the request is %v, want %v", after, r, first)
		}
	}

	b.cluster.answers <- &Unavailable{"the coordinator restarts"}
	repeats("a restart")
	// The browser itself repeats a request that fails on a reused connection, so the page may not notice the first loss.
	b.expected = append(b.expected, "net::ERR_")
	for noticed := false; !noticed; {
		b.cluster.answers <- http.ErrAbortHandler
		repeats("a lost connection")
		var err error
		noticed, err = browser.Evaluate[bool](b.Page, `document.querySelector('.result').textContent.includes('Trying again: lockstep does not answer.')`)
		b.check(err)
	}

	// The user gives up while the cluster cannot be reached, and later clicks again.
	b.run(`window.fetch = () => Promise.reject(new TypeError())`)
	b.clickButton("Stop")
	b.shows(".result", "The job may have been queued.")
	b.reloadPage()
	b.shows(".result", "The job may have been queued.") // A reload does not submit a job that the user has stopped.
	b.clickButton("Submit")
	repeats("a second click")

	b.reloadPage()
	repeats("a reload")
	for answered := false; !answered; { // A handler whose browser has left may take an answer, too.
		select {
		case b.cluster.answers <- nil:
		default:
			answered = b.Run(`document.querySelector('.good a').href`) == nil || b.ctx.Err() != nil
		}
	}

	b.clickButton("Submit")
	if b.received().RequestId == first.RequestId {
		t.Error("a click after the answer does not submit a new job")
	}
}

// The cluster answers here before the second half of a double click, and before a held key repeats.
func TestBrowserQueuesOneJobForADoubleClick(t *testing.T) {
	b := openDraft(t)
	b.chooseTable("a.csv", "x,y")
	b.trains(proposal("a.csv", "y"), "a.csv", nil)

	b.run(`var submit = document.querySelector('button.main'), held = { key: 'Enter', repeat: true, cancelable: true };
		submit.dispatchEvent(new MouseEvent('click', { detail: 2 }));
		document.querySelector('textarea').dispatchEvent(new KeyboardEvent('keydown', { ...held, ctrlKey: true }));
		if (submit.dispatchEvent(new KeyboardEvent('keydown', held))) submit.click();`)
	b.wait(`!document.querySelector('fieldset').disabled && document.querySelector('.good a')`)
}

func TestBrowserKeepsATypedJob(t *testing.T) {
	b := openDraft(t)
	b.chooseTable("a.csv", "x,y")
	typed := proposal("a.csv", "x") + "epochs: 2\n"
	b.write(typed)
	b.reloadPage()
	b.shows(".source", "a.csv")

	b.run(`location.hash = '#/run/old'`)
	b.clickButton("Edit and submit again")
	b.shows(".source", "Uses the data of old")
	b.clickButton("Restore it")
	b.trains(typed, "a.csv", nil)

	// A job that gave way to a proposal for other data also comes back with its own data.
	b.chooseTable("b.csv", "u,v")
	b.shows(".source", "b.csv (3 B)")
	b.clickButton("Restore it")
	b.trains(typed, "a.csv", nil)
}

func TestBrowserShowsTheOutcomeInView(t *testing.T) {
	b := openDraft(t)
	b.chooseTable("a.csv", "x,y")
	for _, size := range [][2]int{{1366, 640}, {320, 568}} {
		b.check(b.Emulate(size[0], size[1], false))
		b.trains(proposal("a.csv", "y"), "a.csv", errors.New("job.yaml:2:3: a mistake\nand its remedy"))
		b.wait(`document.querySelector('.result pre').getBoundingClientRect().bottom <= innerHeight`)
		b.wait(`document.querySelector('h1').offsetHeight < 30 && document.querySelector('.page').scrollWidth <= innerWidth`)
	}

	b.choose("folder", "a.csv", map[string][]byte{"a.csv/.hidden": nil})
	b.shows(".result", "That folder has no files, apart from hidden ones")
}
