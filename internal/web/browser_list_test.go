//go:build browser

package web

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// trained adds a run with the given job file to the store. Its validation accuracy is 1 - loss, and its test accuracy
// is half of that. A loss of NaN makes it a failed run.
func trained(t *testing.T, s runs.Store, run runs.Run, file string, loss float64) {
	t.Helper()
	if run.Trial != nil {
		run.Trial.Search, run.Trial.Split, run.Trial.Metric, run.Trial.Done, run.Trial.Result = "s", "validation", "loss", true, jobjson.Number(loss)
	}
	r, err := s.Begin(run)
	if err != nil {
		t.Fatal(err)
	}
	job := &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED, SpecYaml: []byte(file), SubmittedAt: timestamppb.Now(), EndedAt: timestamppb.Now(), StepsPerEpoch: 2,
		History: []*pb.EpochResult{{GlobalStep: 2, ValidationLoss: &loss, ValidationMetrics: map[string]float64{"accuracy": 1 - loss},
			TestLoss: &loss, TestMetrics: map[string]float64{"accuracy": (1 - loss) / 2}}}}
	if math.IsNaN(loss) {
		job.State = pb.JobState_JOB_STATE_FAILED
	}
	if err := errors.Join(r.Update(job, []*pb.StepPoint{{GlobalStep: 1, Loss: 7}, {GlobalStep: 2, Loss: 6}}), r.Close(nil, "")); err != nil {
		t.Fatal(err)
	}
}

// mixedRuns returns a store with a search that its baseline has won, and with two other runs.
func mixedRuns(t *testing.T) runs.Store {
	s := runs.Store{Dir: t.TempDir()}
	trained(t, s, runs.Run{ID: "base", Trial: &runs.Trial{Baseline: true, Best: true}}, "optimizer: {adam: 0.005}", 0.125)
	for i, loss := range []float64{0.375, 0.75, math.NaN()} {
		lr := float64(i+1) / 10
		run := runs.Run{ID: fmt.Sprint("t", i+1), Trial: &runs.Trial{Number: i + 1}, Settings: []string{fmt.Sprint("optimizer.adam.lr=", lr), "clip=1"}}
		trained(t, s, run, fmt.Sprintf("optimizer: {adam: {lr: %v}}\nclip: 1", lr), loss)
	}
	trained(t, s, runs.Run{ID: "flag", Settings: []string{"lr=0.001"}}, "optimizer: {sgd: {lr: 0.001}}\nloss: mse", 0.5)
	trained(t, s, runs.Run{ID: "default"}, "optimizer: adam\nloss: mse", 0.25)
	return s
}

// filter types into the filter of the list.
func (b *tab) filter(text string) {
	b.t.Helper()
	b.wait(fmt.Sprintf(`Object.assign(document.querySelector('input[type=search]'), { value: %q }).dispatchEvent(new Event('input'))`, text))
}

// listed is a condition: the list shows these runs, in this order.
func listed(ids string) string {
	return fmt.Sprintf(`[...document.querySelectorAll('input[data-run]')].map((e) => e.dataset.run).join(' ') === %q`, ids)
}

// texts is a condition: the elements with this selector have these texts, joined by "|".
func texts(selector, want string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent).join('|') === %q`, selector, want)
}

func TestBrowserFiltersByResolvedSettings(t *testing.T) {
	b := open(t, Config{Runs: mixedRuns(t)})
	for _, c := range []struct{ filter, want, hint string }{
		{filter: "lr<0.01", want: "default flag base"},
		{filter: "lr < 0.01", want: "default flag base"},
		{filter: "learning rate <= 1e-3", want: "default flag"},
		{filter: "optimizer.adam.lr>0.1", want: "t2 t3"},
		{filter: "lr=0.1", want: "t1"},
		{filter: "optimizer=sgd", want: "flag"},
		{filter: "loss<0.3", want: "default base"},
		{filter: "Test accuracy > 0.3 lr<0.01", want: "default base"},
		{filter: "failed", want: "t3"},
		{filter: "lrr<0.01", hint: "named “lrr”. Did you mean lr?"},
		{filter: "accuracy>90%", hint: "“90%” is not a number"},
		{filter: "lr>5", hint: "No run matches"},
	} {
		b.filter("")
		b.wait(listed("default flag base t1 t2 t3"))
		b.filter(c.filter)
		b.wait(listed(c.want) + fmt.Sprintf(` && document.querySelector('.runs .empty').textContent.includes(%q)`, c.hint))
	}

	// The list shows what the filter has compared, and omits the columns that only other runs have.
	b.filter("test.accuracy>0.4")
	b.wait(texts(".runs th button", "Run|State|test accuracy") + "&&" + texts(".runs td.number", "0.4375"))
	b.filter("loss=mse")
	b.run(`document.querySelector('[title="All columns"]').click()`)
	b.wait(`document.getElementById('sort set optimizer') && !document.getElementById('sort set clip') && !document.getElementById('sort trial')`)
}

func TestBrowserKeepsTheViewInTheURL(t *testing.T) {
	b := open(t, Config{Runs: mixedRuns(t)})
	b.wait(`!document.querySelector('[title="All columns"]').click()`)
	b.wait(`!document.getElementById('sort test.loss').click()`)
	const bestFirst = "base default t1 flag t2 t3"
	b.wait(listed(bestFirst))
	b.run(`document.querySelector('[title="All columns"]').click()`)
	b.run(`var option = (selector) => document.querySelector('.panels ' + selector);
		option('label:nth-child(2) input').click();
		for (const [e, value] of [[option('select'), 'epochs'], [option('[type=range]'), '0.25']]) Object.assign(e, { value }).dispatchEvent(new Event('change'));`)

	const options = `document.querySelector('.panels label:nth-child(2) input').checked && document.querySelector('.panels select').value === 'epochs' &&
		document.querySelector('.panels [type=range]').value === '0.25'`
	view := listed(bestFirst) + "&&" + texts(".runs th button", "Run|State|test loss ↑") + "&&" + options
	b.wait(view)
	b.run(`document.querySelector('td.name a').click()`)
	b.wait(`document.querySelector('h1').textContent === 'base' && location.hash.includes('over=epochs') && ` + options)
	b.run(`history.back()`)
	b.wait(view)

	// A bookmark works in a browser that has stored nothing.
	b.run(`window.old = true; localStorage.clear(); setTimeout(() => location.reload())`)
	b.wait(`!window.old && ` + view)
}

// Names that are too long for the list keep the parts in which they differ.
func TestBrowserShowsTheEndsOfLongNames(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	trained(t, s, runs.Run{ID: "customer-churn-of-the-northern-region-dropout-20270108-101500-2"}, "epochs: 1", 0.5)
	b := open(t, Config{Runs: s})
	b.check(b.Emulate(375, 667, false))
	b.filter("epochs<5") // This adds a column.
	b.wait(`document.getElementById('sort set epochs') && ['dropout', '101500-2'].every((end) => {
		const cell = document.querySelector('td.name'), range = new Range();
		range.selectNode([...cell.querySelectorAll('span')].findLast((e) => e.textContent.endsWith(end)).lastChild);
		return range.getBoundingClientRect().right <= cell.getBoundingClientRect().right && cell.parentElement.offsetHeight === 30;
	})`)
}

func TestBrowserKeepsNamesAndResultsInViewOnAPhone(t *testing.T) {
	b := open(t, Config{Runs: mixedRuns(t)})
	b.check(b.Emulate(360, 640, false))

	// The runs are ranked by different results, so each cell names its own.
	b.wait(`document.querySelector('td.number small') && document.querySelector('td.number').getBoundingClientRect().right <= innerWidth`)
	b.wait(`document.querySelector('td.name').parentElement.offsetHeight === 30`)

	b.run(`document.querySelector('[title="All columns"]').click()`)
	b.wait(`(document.querySelector('.runs .scroll').scrollLeft = 400) && document.querySelector('.runs .scroll').scrollLeft === 400`)
	b.wait(`document.querySelector('td.name').getBoundingClientRect().left === 0`)
}

func TestBrowserComparesTrialsUnderTheirNames(t *testing.T) {
	b := open(t, Config{Runs: mixedRuns(t)})
	b.run(`location.hash = '#/?view=compare&run=flag&run=t2'`)
	b.wait(texts(".compare thead a", "flag|Trial 2"))
}

func TestBrowserPlotsTheBaselineAndFiltersTheTrials(t *testing.T) {
	b := open(t, Config{Runs: mixedRuns(t)})
	b.run(`location.hash = '#/?view=search'`)
	b.wait(texts(".trials td", "baseline, best|0.125|–|0.005|1|0.375|1|0.1|2|0.75|1|0.2|3|failed|1|0.3"))
	b.wait(`document.querySelector('.parallel canvas').ariaLabel === 'Settings and validation loss of 3 runs'`)

	// Drag over the lower half of the last axis. A simulated pointer cannot be captured.
	b.run(`{
		const c = document.querySelector('.parallel canvas'), box = c.getBoundingClientRect();
		c.setPointerCapture = () => {};
		for (const [type, y] of [['down', 0.5], ['move', 1], ['up', 1]]) c.dispatchEvent(new PointerEvent('pointer' + type, { clientX: box.right - 60, clientY: box.top + y * box.height }));
	}`)
	b.wait(texts(".trials td:first-child", "baseline, best|1"))
	b.run(`document.querySelector('.parallel canvas').dispatchEvent(new Event('dblclick'))`)
	b.wait(texts(".trials td:first-child", "baseline, best|1|2|3"))
}

// A search shows an estimate of its importances until it has recorded them.
func TestBrowserShowsTheImportancesOfARunningSearch(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	finish := func(trial runs.Trial) {
		lr := float64(trial.Number) / 10
		settings := []string{fmt.Sprint("optimizer.adam.lr=", lr), fmt.Sprint("seed=", trial.Number%2), "epochs=1"}
		trained(t, s, runs.Run{ID: fmt.Sprint("t", trial.Number), Trial: &trial, Settings: settings}, "optimizer: adam", lr)
	}
	for n := 1; n <= 4; n++ {
		finish(runs.Trial{Number: n})
	}
	b := open(t, Config{Runs: s})
	b.run(`location.hash = '#/?view=search'`)
	b.shows(".importance", "needs at least five finished trials")

	finish(runs.Trial{Number: 5})
	b.shows(".importance", "Estimated from the values that 5 trials have tried.")
	b.wait(texts(".importance td:first-child", "lr|seed"))

	finish(runs.Trial{Number: 6, Best: true, Importance: []runs.Importance{{Field: "optimizer.adam.lr", Share: 0.42}, {Field: "seed", Share: 0.25}}})
	b.wait(texts(".importance tr", "lr42 %|seed25 %") + `&& !document.querySelector('.importance p')`)
}
