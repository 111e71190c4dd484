//go:build browser

package e2e

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// The filter finds a learning rate wherever it came from, and Compare notices that a file's content has changed.
func TestBrowserFindsAndComparesRuns(t *testing.T) {
	b := newTab(t)
	d := newDesk(t)
	job := strings.Replace(readFile(t, d.path("job.yaml")), "global_batch: 8", "global_batch: 256", 1)
	train := func(name, optimizer string, args ...string) {
		d.write("job.yaml", strings.NewReplacer("name: rows", "name: "+name, "optimizer: adam", "optimizer: "+optimizer).Replace(job))
		d.train(append(args, "--set", "epochs=1")...).ends(0)
	}
	train("flag", "adam", "--lr", "0.002")
	train("default", "adam")
	train("file", "{sgd: {lr: 0.003}}")
	train("fast", "{adam: 0.05}")
	d.write("rows.csv", readFile(t, d.path("rows.csv"))+"1,2,3\n")
	train("fast", "{adam: 0.05}")

	ui := d.server("ui", "--port", "0").url()
	b.open(ui + "/#/?filter=lr<0.01")
	b.wait(`[...document.querySelectorAll('td.name')].map((e) => e.textContent.split('-')[0]).join() === 'file,default,flag'`)
	b.fits("list", ".runs")

	b.open(ui + "/#/?view=compare&filter=fast")
	b.wait(`document.querySelectorAll('td.name').length === 2 && !document.getElementById('draw several').click()`)
	b.shows(".compare tbody th", "training data")
	b.wait(`[...document.querySelectorAll('.compare tr:has(.setting) th')].every((e) => e.textContent.endsWith(' data'))`)
	b.fits("compare", ".compare")
}

// The Search view shows the importances that the terminal has printed, and leads to the command that trains the best model.
func TestBrowserShowsTheResultOfASearch(t *testing.T) {
	b := newTab(t)
	d := newDesk(t)
	d.write("job.yaml", readFile(t, d.path("job.yaml"))+
		"search: {trials: 8, fields: {lr: {from: 0.0001, to: 0.03, scale: log}, 'model[0].dense': [8, 32, 64], 'model[2].dropout': {from: 0, to: 0.5}}}\n")
	out := d.start("tune", "job.yaml", "--workers", "1", "--set", "epochs=3", "--batch-size", "256").ends(0)
	var want []string
	for _, row := range regexp.MustCompile(`(?m)^(\S+) [ █]+(\d+ %)$`).FindAllStringSubmatch(out, -1) {
		want = append(want, row[1]+row[2])
	}
	if len(want) != 3 {
		t.Fatalf("the terminal does not show three importances:\n%s", out)
	}

	b.open(d.server("ui", "--port", "0").url() + "/#/?view=search")
	b.wait(fmt.Sprintf(`[...document.querySelectorAll('.importance tr')].map((e) => e.textContent).join() === %q`, strings.Join(want, ",")))
	b.fits("search", ".search")

	b.wait(`!document.querySelector('.trials .best a').click()`)
	b.shows(".command pre", "lockstep train")
	b.fits("best", ".command")
	arguments := strings.Fields(b.text(".command pre"))[1:]
	trained := d.startWith(func(c *exec.Cmd) { c.Dir = t.TempDir() }, append(arguments, "--workers", "1", "--json")...).ends(0)
	if hash := b.text(".pairs code"); len(hash) != 64 || !strings.Contains(trained, hash) {
		t.Errorf("the best trial has the weights %s, but its command gives\n%s", hash, trained)
	}
}
