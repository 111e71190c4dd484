//go:build browser

package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/browser"
)

// connectionFailed begins the console's error for a request to a server that has stopped.
const connectionFailed = "net::ERR_"

// url waits until the command has printed a URL, and returns it.
func (c command) url() string {
	c.t.Helper()
	const pattern = `http://127\.0\.0\.1:\d+\S*`
	return regexp.MustCompile(pattern).FindString(readFile(c.t, c.prints(pattern+`\s`).log))
}

// server starts a command that serves until the test ends.
func (d desk) server(args ...string) command {
	c := d.start(args...)
	d.t.Cleanup(func() { _ = c.Wait() }) // The end of the test's context kills the command.
	return c
}

// newestRun opens the page of the first run in the list.
func (b tab) newestRun(url string) {
	b.t.Helper()
	b.open(url)
	b.wait(`!document.querySelector('td.name a').click()`)
}

// The web UI that train and tune serve shows their progress, and says so when they have ended.
func TestBrowserFollowsTrainAndTune(t *testing.T) {
	b := newTab(t, connectionFailed)
	const curve = `/training -?\d/.test(document.querySelector('canvas[aria-label^="loss:"]').ariaLabel)`

	d := newDesk(t)
	train := d.train("--set", "epochs=100000")
	b.newestRun(train.url())
	b.shows(".title .state", "running")
	b.shows(".facts", "Network", "rows.csv")
	b.wait(curve)
	first := b.text(".progress")
	b.wait(fmt.Sprintf(`document.querySelector('.progress').innerText !== %q`, first))
	train.interrupted()
	b.shows("#status", "lockstep ui")

	d = newDesk(t)
	d.write("job.yaml", readFile(t, d.path("job.yaml"))+"search: {trials: 1000, fields: {optimizer.adam.lr: {from: 0.001, to: 0.01}}}\n")
	tune := d.start("tune", "job.yaml", "--workers", "1", "--set", "epochs=1")
	b.open(tune.url() + "/#/?view=search")
	b.shows(".runs", "Trial")
	b.wait(`document.querySelectorAll('.trials tbody tr').length >= 3 && /baseline/i.test(document.querySelector('.trials').textContent)`)
	tune.signal(syscall.SIGINT).ends(130)
	b.shows("#status", "lockstep ui")
}

// A training is interrupted in three ways. Each time, its page gives the latest cause, and says how to continue.
func TestBrowserExplainsAKilledTraining(t *testing.T) {
	b := newTab(t, "status of 404")
	d := newDesk(t)
	ui := d.server("ui", "--port", "0").url()
	endless := func() command { return d.train("--set", "epochs=100000") }
	saved := regexp.MustCompile(`step \d+ of \d+ is saved`)
	explains := func(cause, advice string) {
		t.Helper()
		b.shows("header.run pre.error", cause)
		b.shows(".events tr:last-child", cause)
		run, steps := d.run()
		last := steps[len(steps)-1]
		b.wait(fmt.Sprintf(`document.querySelector('.stop').textContent.replaceAll(',', '').includes('step %d in epoch %d of')`, last, (last+149)/150))
		b.shows(".stop", advice, "the same command continues")
		if title := strings.Fields(b.text(".title")); len(title) != 2 || title[0] != run.ID || title[1] != "interrupted" {
			t.Errorf("the title is %q, want the run and its state", title)
		}
	}

	out := endless().interrupted()
	b.newestRun(ui)
	explains("Ctrl-C", saved.FindString(out))

	out = endless().saving().children("worker", syscall.SIGKILL).ends(1, saved.String())
	cause := regexp.MustCompile(`lockstep cannot continue.*`).FindString(out)
	if !strings.Contains(cause, "killed") {
		t.Fatalf("the terminal gives no cause:\n%s", out)
	}
	explains(cause, saved.FindString(out))
	b.fits("killed", "header.run")

	c := endless().saving()
	b.shows(".title .state", "running")
	c.signal(syscall.SIGSTOP).children("--id", syscall.SIGKILL).signal(syscall.SIGKILL).ends(-1)
	explains("the command was killed", "newest checkpoint")

	run, _ := d.run()
	d.start("runs", "delete", run.ID).ends(0)
	b.shows("main", "There is no run "+run.ID)
	b.wait(`!document.querySelector('.facts').checkVisibility()`)
}

// The test rows of a regression are sorted by their target, so a plot of the first 1,000 would lack the largest values
// and the worst predictions.
func TestBrowserPlotsASampleOfARegression(t *testing.T) {
	b := newTab(t)
	d := newDesk(t)
	train, test := "year,price,rent\n", "year,price,rent\n"
	for i := range 3000 {
		test += fmt.Sprintf("%d,%d,%d\n", 2000+i%20, 20_000_000+i*i, i%20)
	}
	for i := range 200 {
		train += fmt.Sprintf("%d,%d,%d\n", 2000+i%20, 20_000_000+1000*i, i%20)
	}
	d.write("rows.csv", train)
	d.write("test.csv", test)
	d.write("job.yaml", "name: rows\ndata: {format: csv, train: rows.csv, test: test.csv, target: [price, rent]}\n"+
		"model: [dense: 6]\nloss: {quantile: [0.1, 0.5, 0.9]}\noptimizer: adam\nepochs: 2\nglobal_batch: 50\n")
	d.train().ends(0)

	b.newestRun(d.server("ui", "--port", "0").url())
	b.shows("h2", "Predicted against actual for price a sample of 1,000, with the worst, from 3,000 test records", "Worst predictions for rent")
	b.shows(".scatter .axis", "actual", "predicted median")
	b.shows(".case", fmt.Sprint("actual ", 20_000_000+2999*2999))
	b.shows(".facts td", "2000 to 2019")
	if text := b.text(".worst"); regexp.MustCompile(`\de\+?\d`).MatchString(text) {
		t.Errorf("a prediction has an exponent:\n%s", text)
	}

	// The diagonal spans the axis. Three quarters of the targets' range belong to the last half of the rows.
	text, err := browser.Evaluate[string](b.Page, `{
		const xs = (path) => [...document.querySelector(path).getAttribute('d').matchAll(/[ML]([\d.]+)/g)].map((m) => Number(m[1]));
		const [from, to] = xs('.scatter .right');
		JSON.stringify(xs('.scatter .dots').map((x) => (x - from) / (to - from)));
	}`)
	noError(t, err)
	var positions []float64
	noError(t, json.Unmarshal([]byte(text), &positions))
	late := 0
	for _, x := range positions {
		if x > 0.25 {
			late++
		}
	}
	if len(positions) != 1000 || late < 450 || late > 570 {
		t.Errorf("%d of %d points are from the last half of the rows, want about half of 1000", late, len(positions))
	}
	b.fits("regression", "section:has(.scatter)")
}

// The page of serve shows what predict gives with the same threshold, and follows the server to another model.
func TestBrowserObeysTheThresholdsOfServe(t *testing.T) {
	b := newTab(t, connectionFailed, "status of 422")
	d := newDesk(t)
	const common = "a_label_of_every_row_whose_name_is_too_long_for_a_phone"
	rows := "year,churn,tags,price\n"
	for i := range 420 { // The year explains nothing, so Yes and rare have a probability of about 1/3.
		rows += fmt.Sprintf("%d,%s,%s,%d\n", 2000+i%7, []string{"Yes", "No", "No"}[i%3], []string{common + "|rare", common, common}[i%3], 23_000_000+1000*i)
	}
	d.write("rows.csv", rows)
	d.write("record.csv", "year\n2003\n")
	for target, rest := range map[string]string{
		"churn": "churn: category, tags: ignore, price: ignore}}\nmodel: [dense: 2]\nloss: cross_entropy",
		"tags":  "churn: ignore, price: ignore, tags: list}}\nmodel: [dense: 2]\nloss: binary_cross_entropy",
		"price": "tags: ignore, churn: category}}\nmodel: [dense: 1]\nloss: mse",
	} {
		d.write("job.yaml", fmt.Sprintf("name: rows\ndata: {format: csv, train: rows.csv, target: %s, columns: {year: number, %s\n", target, rest)+
			"optimizer: {adam: {lr: 0.05}}\nepochs: 10\nglobal_batch: 60\n")
		d.train("--runs", "none", "--out", target+".safetensors").ends(0)
	}
	address := freeAddresses(t, 1)[0]
	serve := func(args ...string) command {
		return d.server(append([]string{"serve", "--listen", address}, args...)...).prints("serving")
	}
	predicts := func(pattern string, args ...string) []string {
		t.Helper()
		out := d.start(append([]string{"predict", "--records", "record.csv", "--format", "text"}, args...)...).ends(0, pattern)
		return regexp.MustCompile(pattern).FindStringSubmatch(out)
	}

	args := []string{"churn.safetensors", "--threshold", "Yes=0.2"}
	server := serve(args...)
	b.open(server.url())
	b.wait(`document.querySelector('[name=year]').placeholder === '2000 to 2006'`)
	b.fill("year", "soon")
	b.click("Predict")
	b.wait(`document.querySelector('.error').textContent.startsWith('column "year"')`)
	b.fill("year", "2003")
	b.click("Predict")
	b.shows("#result .value", fmt.Sprintf("Yes (%s %%)", predicts(`Yes\s+\(([234]\d\.\d) %\)`, args...)[1]))
	b.shows("#result tr", "threshold 20.0 %")
	b.fits("threshold", "form")

	server.signal(syscall.SIGINT).ends(0)
	b.click("Predict")
	b.shows(".error", "The server does not answer.")

	// Both labels are on the other side of their thresholds than of one half.
	args = []string{"tags.safetensors", "--threshold", common + "=1,rare=0.2"}
	server = serve(args...)
	b.click("Predict")
	b.wait(fmt.Sprintf(`document.querySelector('#result .value').textContent === 'rare (%s %%)'`, predicts(`rare\s+\(([234]\d\.\d) %\)`, args...)[1]))
	b.shows("#result tr", "threshold 100.0 %", "threshold 20.0 %")
	b.fits("labels", "form")
	server.signal(syscall.SIGINT).ends(0)

	// Other thresholds make the prediction on the screen outdated.
	server = serve("tags.safetensors", "--threshold", "1")
	noError(t, b.Run(`window.dispatchEvent(new Event('focus'))`))
	b.wait(`document.querySelector('#result').textContent === ''`)
	b.click("Predict")
	b.shows("#result .value", "no label")
	server.signal(syscall.SIGINT).ends(0)

	// This model reads a second column, so it needs another form.
	serve("price.safetensors")
	b.click("Predict")
	b.shows("#replaced", "another model")
	b.wait(`document.querySelector('[name=year]').value === '2003'`)
	b.fill("churn", "No")
	b.click("Predict")
	b.wait(`/^23\d{6}$/.test(document.querySelector('#result .value').textContent)`)
}
