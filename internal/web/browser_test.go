//go:build browser

package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/testing/browser"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// tab is the web UI in a real browser.
type tab struct {
	*browser.Page
	t   *testing.T
	ctx context.Context
	// expected lists parts of the console errors that the test provokes.
	expected []string
}

// open shows the web UI in a browser. At the end of the test the web UI
// must have reported no error.
func open(t *testing.T, conf Config) *tab {
	t.Helper()
	program := tier.Browser(t)
	if conf.Progress == nil { // the form asks once a submission has taken a second, and the console would show the 404
		conf.Progress = func(context.Context, string) (*pb.SubmissionProgressResponse, error) { return nil, nil }
	}
	if conf.Announce == nil { // every coordinator has it, and Withdraw
		conf.Announce = func(context.Context, *pb.AnnounceRequest) error { return nil }
	}
	if conf.Withdraw == nil {
		conf.Withdraw = func(context.Context, string) (string, error) { return "", nil }
	}
	server := httptest.NewServer(Handler(conf))
	t.Cleanup(server.Close)
	// The deadline only ends a test that fails. t.Context would end before the browser is closed.
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	page, err := browser.Open(ctx, program)
	if err != nil {
		t.Fatal(err)
	}
	// The browser counts a job file that is refused, and a sign-in form, as errors.
	b := &tab{page, t, ctx, []string{"status of 422", "status of 401"}}
	t.Cleanup(func() {
		logged := slices.DeleteFunc(page.Close(), func(e string) bool {
			return slices.ContainsFunc(b.expected, func(part string) bool { return strings.Contains(e, part) })
		})
		if len(logged) > 0 {
			t.Errorf("the console shows %s", strings.Join(logged, "\n"))
		}
	})
	b.check(page.Emulate(1280, 800, false))
	b.check(page.Navigate(server.URL))
	return b
}

func (b *tab) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// wait waits until a condition is true, and run runs JavaScript.
func (b *tab) wait(condition string) { b.t.Helper(); b.check(b.Wait(condition)) }
func (b *tab) run(script string)     { b.t.Helper(); b.check(b.Run(script)) }

// chart is a condition: the chart with this title says this of its curves.
func chart(title, text string) string {
	return fmt.Sprintf("document.querySelector('canvas[aria-label^=%q]')?.ariaLabel.includes(%q)", title+":", text)
}

func TestBrowserComparesRuns(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	record(t, s, "first", "digits", 0.75, "optimizer.adam.lr=0.1")
	record(t, s, "second", "digits", 0.875, "optimizer.adam.lr=0.2")
	b := open(t, Config{Runs: s})
	b.wait(chart("loss", "test 0.25") + "&& document.querySelector('input[data-run=first]')") // that of the newest run is drawn
	b.run(`document.querySelector('input[data-run=first]').click()`)
	b.wait(chart("loss", "first test 0.25") + "&&" + chart("loss", "second test 0.25"))
	b.run(`const over = document.querySelector('.panels select'); over.value = 'time'; over.dispatchEvent(new Event('change'))`)
	b.wait(`over.selectedOptions[0].textContent === 'time, seconds'`)
	b.run(`[...document.querySelectorAll('.tabs button')].find((e) => e.textContent === 'Compare').click()`)
	b.wait(`document.querySelector('.compare .result')?.textContent === '0.875' && !document.querySelector('.panels').hidden`)
	b.run(`[...document.querySelectorAll('.tabs button')].find((e) => e.textContent === 'Search').click()`)
	b.wait(`document.querySelector('.parallel canvas').ariaLabel?.includes('of 2 runs')`)
	b.run(`var filter = (text) => { const f = document.querySelector('input[type=search]'); f.value = text; f.dispatchEvent(new Event('input')); }`)
	for _, text := range []string{"lr=0.2", "accuracy>0.8", "test.accuracy>0.8", "lr>=0.2", "loss<1 second"} {
		b.run(`filter('` + text + `')`)
		b.wait(`!document.querySelector('input[data-run=first]') && document.querySelector('input[data-run=second]')`)
		b.run(`filter('first')`)
		b.wait(`document.querySelector('input[data-run=first]')`)
	}
	b.run(`filter('')`)
	b.wait(`document.querySelector('input[data-run=second]')`)
	b.run(`document.querySelector('td.name a').click()`)
	b.wait(`document.querySelector('h1')?.textContent === 'second' && document.body.textContent.includes('optimizer.adam.lr=0.2')`)
}

// What the console shows reaches the tests, which would otherwise miss errors of the web UI.
func TestBrowserReportsErrors(t *testing.T) {
	program := tier.Browser(t)
	page, err := browser.Open(t.Context(), program)
	if err != nil {
		t.Fatal(err)
	}
	// Many messages are still on their way when the script ends.
	err = page.Run(`new Promise((done) => {
		for (let i = 0; i < 1000; i++) console.log(i);
		setTimeout(() => { setTimeout(done); throw new Error('uncaught'); });
	})`)
	if logged := page.Close(); err != nil || len(logged) != 1 || !strings.Contains(logged[0], "uncaught") {
		t.Errorf("the console shows %q, %v", logged, err)
	}
}

// Results are shown by split, and Search ranks trials as the search did.
func TestBrowserSeparatesSplits(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	for i, c := range []struct {
		validation float64
		test       *float64
		trial      runs.Trial
	}{
		{0.75, new(0.25), runs.Trial{Baseline: true}},
		{0.5, new(0.875), runs.Trial{Number: 1, Best: true}},
		{0.375, nil, runs.Trial{Number: 2, Stopped: 1}},
		{math.NaN(), nil, runs.Trial{Number: 3}},
	} {
		c.trial.Search, c.trial.Split, c.trial.Metric, c.trial.Done, c.trial.Result = "s", "validation", "mae", true, jobjson.Number(c.validation)
		r, err := s.Begin(runs.Run{ID: fmt.Sprint("r", i), Settings: []string{fmt.Sprint("lr=", i)}, Trial: &c.trial})
		if err != nil {
			t.Fatal(err)
		}
		epoch := &pb.EpochResult{ValidationLoss: new(2.0), ValidationMetrics: map[string]float64{"mae": c.validation}, TestLoss: c.test}
		job := &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED, SpecYaml: []byte("name: x"), EndedAt: timestamppb.Now(), History: []*pb.EpochResult{epoch}}
		if err := errors.Join(r.Update(job, nil), r.Close(nil, "")); err != nil {
			t.Fatal(err)
		}
	}
	b := open(t, Config{Runs: s})
	b.wait(`document.querySelectorAll('td.name').length === 4`)
	b.run(`var cells = (row) => [...row.children].map((c) => c.textContent).join('|'), rows = (of) => [...document.querySelectorAll(of + ' tr:not(.gap)')].map(cells).join('\n')`)
	b.run(`[...document.querySelectorAll('.tabs button')].find((e) => e.textContent === 'Search').click()`)
	b.wait(`rows('.trials') === 'Trial|validation mae|lr\n1, best|0.5|1\nbaseline|0.75|0\n2, stopped after epoch 1|0.375|2\n3|undefined|3'`)
	b.wait(`document.querySelector('.parallel canvas').ariaLabel === 'Settings and validation mae of 3 runs'`)
	b.run(`document.getElementById('draw several').click(); [...document.querySelectorAll('.tabs button')].find((e) => e.textContent === 'Compare').click()`)
	b.wait(`rows('.compare').includes('validation mae|undefined|0.375|0.5|0.75') && rows('.compare').includes('test loss|–|–|0.875|0.25')`)
	b.run(`document.querySelector('[title="All columns"]').click()`)
	b.wait(`rows('.runs').includes('|Trial|validation mae|validation loss|test loss|training loss|') && rows('.runs').includes('|1, best|0.5|2|0.875|0|')`)
	for _, direction := range []string{"ascending", "descending"} { // undefined is last either way
		b.run(`document.getElementById('sort validation.mae').click()`)
		b.wait(`document.querySelector('th[aria-sort=` + direction + `]')?.textContent.includes('mae') && [...document.querySelectorAll('td.name')].at(-1).textContent === 'Trial 3 of s'`)
	}
}

// One box draws all runs of the table or none, and the keyboard sorts without losing its place.
func TestBrowserDrawsManyRunsAtOnce(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	for i, id := range []string{"a", "b", "c"} {
		record(t, s, id, "digits", 0.5+float64(i)/8)
	}
	b := open(t, Config{Runs: s})
	drawn := `[...document.querySelectorAll('input[data-run]')].filter((e) => e.checked).length === `
	b.wait(drawn + "1")
	b.run(`document.getElementById('draw several').click()`)
	b.wait(drawn + "3 && document.querySelector('.legend').textContent === 'cba'")
	b.run(`document.getElementById('draw several').click()`)
	b.wait(drawn + "0")
	b.run(`document.querySelector('[title="All columns"]').click()`)
	b.wait(`document.getElementById('sort test.accuracy')`)
	b.run(`document.getElementById('sort test.accuracy').focus(); document.activeElement.click()`)
	b.wait(`document.querySelector('th[aria-sort=descending]')?.textContent.includes('accuracy') && document.activeElement.id === 'sort test.accuracy'`)
}

// A run is deleted once the user has confirmed it.
func TestBrowserDeletesARun(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	record(t, s, "a", "digits", 0.75)
	record(t, s, "b", "digits", 0.75)
	b := open(t, Config{Runs: s})
	b.run(`location.hash = '#/run/a'`)
	b.wait(`[...document.querySelectorAll('button')].some((e) => e.textContent === 'Delete')`)
	for _, sure := range []string{"false", "true"} {
		b.run(`window.confirm = (text) => { window.asked = text; return ` + sure + `; }; [...document.querySelectorAll('button')].find((e) => e.textContent === 'Delete').click()`)
		b.wait(`window.asked?.startsWith('Delete a ') && (!` + sure + ` || location.hash === '#/')`)
	}
	b.wait(`document.querySelectorAll('td.name').length === 1 && document.querySelector('td.name').textContent === 'b'`)
}

// press presses keys, as a user who has no mouse.
func (b *tab) press(keys ...string) { b.t.Helper(); b.check(b.Press(strings.Join(keys, ""))) }

// Many runs are one stop for the Tab key, and the arrow keys lead through them.
func TestBrowserNeedsNoMouse(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	for _, id := range []string{"a", "b", "c"} {
		record(t, s, id, "digits", 0.875)
	}
	b := open(t, Config{Runs: s})
	b.wait(`document.getElementById('draw c')`)
	b.run(`document.getElementById('sort test.accuracy').focus()`)
	b.press(kb.Tab, kb.ArrowDown, " ", kb.Tab)
	b.wait(`document.getElementById('draw b').checked && document.activeElement.textContent === 'Curves'`)
	b.press(kb.ArrowRight, kb.ArrowRight)
	b.wait(`document.querySelector('[aria-selected=true]').textContent === 'Search'`)
	b.run(`document.getElementById('draw b').focus()`)
	b.press(kb.ArrowDown, kb.Enter)
	b.wait(`document.querySelector('h1')?.textContent === 'a'`)
	b.run(`document.querySelector('.skip').focus()`)
	b.press(kb.Enter)
	b.wait(`document.activeElement.id === 'main' && document.querySelector('h1')?.textContent === 'a'`)
}

func TestBrowserSignsIn(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	record(t, s, "first", "digits", 0.75)
	b := open(t, Config{Runs: s, Access: &Access{Token: token, File: "/var/lib/lockstep/token"}})
	for _, try := range []string{"wrong", token} {
		b.wait(`document.activeElement.id === 'token' && !document.activeElement.value`)
		b.run(`document.activeElement.value = '` + try + `'; document.querySelector('button').click()`)
		if try != token {
			b.wait(`document.querySelector('[role=alert]')`)
		}
	}
	b.wait(`document.querySelector('td.name a')?.textContent === 'first'`)
}

func TestBrowserFollowsARun(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	b := open(t, Config{Runs: s})
	b.wait(`document.body.textContent.includes('No runs yet')`)
	r, err := s.Begin(runs.Run{ID: "live"})
	b.check(err)
	job := &pb.Job{Id: "live", State: pb.JobState_JOB_STATE_RUNNING, Epochs: 1, StepsPerEpoch: 4}
	for step := range int64(2) {
		job.Reason = fmt.Sprintf("step %d", step+1) // so that it is written at once
		b.check(r.Update(job, []*pb.StepPoint{{GlobalStep: step + 1, Loss: 1 / float64(step+1)}}))
		b.wait(chart("loss", fmt.Sprintf("training %v", 1/float64(step+1))))
	}
	b.check(r.Close(nil, ""))
	b.wait(`document.querySelector('.state.interrupted')`)
}

// The web UI of a run shows its network and data, and the records behind a cell of the matrix.
func TestBrowserShowsTheModel(t *testing.T) {
	const evil = `<img src=x onerror=hacked=1>`
	s := runs.Store{Dir: t.TempDir()}
	described(t, s, "a", &pb.DescribeResponse{
		About: []byte(`{"input":[2],"layers":[{"name":"0","kind":"dense","output":[2],"params":6}],"parameters":6,"trained":6,
			"data":{"format":"csv","train":{"file":"mail.csv","records":9,"classes":[{"name":"ham","count":5},{"name":"` + evil + `","count":4}],"columns":[{"name":"text","type":"text","missing":0}]},"warnings":[]}}`),
		Examination: []byte(`{"data":"test","records":3,"of":3,"classes":["ham","` + evil + `"],"confusion":[[1,1],[1,0]],"texts":["` + evil + `"],"points":[[1,2],[3,3]],
			"answers":{"answers":3,"scores":[{"name":"stopped","of":3,"start":1,"model":3}],"changed":[{"prompt":"a","expected":"b","start":"c","model":"` + evil + `"}]},
			"worst":[{"record":1,"target":"ham","predicted":"` + evil + `","probability":0.1,"fields":[{"name":"text","value":"` + evil + `"}]},
				{"record":2,"target":"` + evil + `","predicted":"ham","probability":0.2,"fields":[{"name":"text","value":"hello"}]}]}`),
	})
	b := open(t, Config{Runs: s})
	b.run(`location.hash = '#/run/a'`)
	b.wait(`document.querySelectorAll('.case').length === 2 && document.querySelector('.dense').textContent.includes('dense')`)
	b.wait(`document.querySelector('.answers td').textContent === '1 of 3' && parseFloat(getComputedStyle(document.querySelector('.answers td')).paddingRight) > 10`)
	b.wait(`document.querySelector('.answers dd:last-child').textContent.includes('onerror')`)
	b.run(`document.querySelector('.matrix button').click()`)
	b.wait(`document.querySelectorAll('.case').length === 1 && document.querySelector('.case p').textContent.includes('onerror')`)
	b.run(`document.querySelector('.matrix button').click()`)
	b.wait(`document.querySelectorAll('.case').length === 2 && !document.querySelector('main img') && typeof hacked === 'undefined'`)
}

// What users write is shown as they wrote it, and never runs.
func TestBrowserShowsTextAsText(t *testing.T) {
	const evil = `<img src=x onerror=hacked=1><script>hacked=1</script>`
	s := runs.Store{Dir: t.TempDir()}
	r, err := s.Begin(runs.Run{ID: "evil", Settings: []string{evil + "=" + evil}, File: evil})
	if err != nil {
		t.Fatal(err)
	}
	job := &pb.Job{Name: evil, State: pb.JobState_JOB_STATE_FAILED, Reason: evil, Error: evil, SpecYaml: []byte(evil), Epochs: 1, StepsPerEpoch: 1,
		History: []*pb.EpochResult{{TrainMetrics: map[string]float64{evil: 1}}}}
	step := &pb.StepPoint{GlobalStep: 1, Metrics: map[string]float64{evil: 1}}
	if err := errors.Join(r.Update(job, []*pb.StepPoint{step}), r.Close([]*pb.Event{{Message: evil}}, evil)); err != nil {
		t.Fatal(err)
	}
	b := open(t, Config{Runs: s})
	b.wait(`[...document.querySelectorAll('figcaption span')].some((e) => e.textContent.includes('<img'))`)
	b.run(`location.hash = '#/run/evil'`)
	b.wait(`document.querySelector('h1')?.textContent === 'evil' && [...document.querySelectorAll('pre, td')].filter((e) => e.textContent.includes('<script>')).length >= 6`)
	b.wait(`!document.querySelector('main img, main script') && typeof hacked === 'undefined'`)
}

// A table of many runs has elements only for the rows in view.
func TestBrowserShowsManyRuns(t *testing.T) {
	tier.From(t, tier.All)
	s := runs.Store{Dir: t.TempDir()}
	begun := time.Date(2026, 12, 19, 0, 0, 0, 0, time.UTC)
	for i := range 1000 {
		at := begun.Add(time.Duration(i) * time.Second)
		r := runs.Run{ID: fmt.Sprintf("run-%05d", i), UpdatedAt: at, Settings: []string{fmt.Sprintf("optimizer.adam.lr=%g", float64(i)/1e4)},
			Job: jobjson.Job{Name: "digits", State: "succeeded", SubmittedAt: &at, StartedAt: &at, EndedAt: &at}, Result: &jobjson.Epoch{TrainLoss: jobjson.Number(i)}}
		text, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(os.Mkdir(filepath.Join(s.Dir, r.ID), 0o755), os.WriteFile(filepath.Join(s.Dir, r.ID, "run.json"), text, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	record(t, s, "newest", "digits", 0.875)
	b := open(t, Config{Runs: s})
	b.wait(`document.querySelector('td.name a')?.textContent === 'newest'`)
	b.wait(`document.querySelector('.runs').textContent.includes('1001 runs') && document.querySelectorAll('tbody tr').length < 100`)
	b.run(`document.querySelector('.scroll').scrollTop = 1e9`)
	b.wait(`[...document.querySelectorAll('td.name a')].at(-1).textContent === 'run-00000'`)
}

func TestBrowserShowsTheStart(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	r, err := s.Begin(runs.Run{ID: "continued"})
	if err != nil {
		t.Fatal(err)
	}
	start := &pb.EpochResult{Epoch: -1, TrainLoss: math.NaN(), ValidationLoss: new(0.25), ValidationMetrics: map[string]float64{"accuracy": 0.875}, Kept: true}
	job := &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED, SpecYaml: []byte("name: x"), EndedAt: timestamppb.Now(), History: []*pb.EpochResult{{ValidationLoss: new(2.0), Start: start}}}
	if err := errors.Join(r.Update(job, nil), r.Close(nil, "")); err != nil {
		t.Fatal(err)
	}
	b := open(t, Config{Runs: s})
	b.wait(`document.querySelector('td.name a')`)
	b.run(`document.querySelector('td.name a').click()`)
	b.wait(`document.querySelector('p.start')?.textContent === 'At the start: validation accuracy 0.875, validation loss 0.25. No epoch has been better.'`)
}
