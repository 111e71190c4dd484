//go:build browser

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/browser"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// A joined user goes from a CSV file to a downloaded model, on a cluster that reads no files of its machine.
func TestBrowserTrainsOnAFileOfTheUser(t *testing.T) {
	chromium := tier.Browser(t)
	h := newHomes(t, 1)
	h.serve("first", "Ctrl-C", "up", "--listen", h.addresses[0], "--threads", "1")

	laptop, rows := t.TempDir(), "area,rent,rooms\n"
	for i := range 300 {
		rows += fmt.Sprintf("%d,%d,%d\n", 30+i%97, 10*(30+i%97)+50*(i%5), 1+i%5)
	}
	table := filepath.Join(laptop, "flats.csv")
	noError(t, os.WriteFile(table, []byte(rows), 0o600))

	page, err := browser.Open(h.context(), chromium)
	noError(t, err)
	defer func() {
		for _, logged := range page.Close() {
			if !strings.Contains(logged, "status of 422") && !strings.Contains(logged, "status of 403") { // refusals
				t.Error("the console shows", logged)
			}
		}
	}()
	downloads := t.TempDir()
	noError(t, page.DownloadTo(downloads))

	click := func(text string) {
		t.Helper()
		noError(t, page.Wait(fmt.Sprintf(`![...document.querySelectorAll('#main a, #main button')].find((e) => e.textContent === %q).click()`, text)))
	}
	submit := func(want string) {
		t.Helper()
		noError(t, page.Wait(`!document.querySelector('fieldset').disabled`))
		click("Submit")
		noError(t, page.Wait(`!document.querySelector('fieldset').disabled`))
		if got, err := browser.Evaluate[string](page, `document.querySelector('.result').textContent`); !strings.Contains(got, want) {
			t.Fatalf("the form says %q, want %q: %v", got, want, err)
		}
	}
	fillIn := func(user, role string) {
		h.run(user, "", "join", h.addresses[0], "--token", h.run("first", "", "token", "create", "--user", user, "--role", role))
		url := regexp.MustCompile(`http://\S+`).FindString(h.serve(user, "Ctrl-C", "ui", "-c", "joined", "--port", "0"))
		noError(t, page.Navigate(url+"#/submit"))
		noError(t, page.Choose("input[name=files]", table))
		noError(t, page.Wait(`document.querySelector('.source').textContent.includes('flats.csv')`))
	}

	fillIn("val", "view")
	submit("your certificate has the role view")

	fillIn("anna", "submit")
	noError(t, page.Wait(`document.querySelector('select option')`))
	noError(t, page.Run(`const target = document.querySelector('select'); target.value = 'rent'; target.dispatchEvent(new Event('change'))`))
	h.run("first", "", "cluster", "limit", "anna", "--max-jobs", "0")
	submit("at most 0")
	h.run("first", "", "cluster", "limit", "anna", "--max-jobs", "5")
	submit("Submitted: flats-1")
	click("flats-1")
	click("Download the model")
	model := filepath.Join(downloads, "flats-1.safetensors")
	h.until("the model is downloaded", func() bool {
		_, err := os.Stat(model)
		return err == nil
	})

	reference := filepath.Join(downloads, "reference.safetensors")
	h.run("anna", "", "submit", table, "--target", "rent", "--out", reference)
	got := h.run("anna", "", "predict", model, "--records", table, "--format", "csv")
	want := h.run("anna", "", "predict", reference, "--records", table, "--format", "csv")
	if got != want || strings.Count(got, "\n") != 300 {
		t.Errorf("the model of the web UI predicts\n%.200s\nand that of submit\n%.200s", got, want)
	}

	h.run("anna", "", "data", "add", "rents", laptop)
	noError(t, page.Run(`location.hash = '#/submit'`))
	click("Clear")
	submit("choose the files on your machine")
	click("rents")
	submit("dataset rents@1")
}

// A folder has a table for each day. Neither the tables nor their list fit into a request that the proxy passes on.
func TestBrowserTrainsOnAFolderBehindAProxy(t *testing.T) {
	chromium := tier.Browser(t)
	h := newHomes(t, 1)
	h.serve("first", "Ctrl-C", "up", "--listen", h.addresses[0], "--threads", "1")
	h.run("anna", "", "join", h.addresses[0], "--token", h.run("first", "", "token", "create", "--user", "anna", "--role", "submit"))
	ui, err := url.Parse(regexp.MustCompile(`http://\S+`).FindString(h.serve("anna", "Ctrl-C", "ui", "-c", "joined", "--port", "0")))
	noError(t, err)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > 20<<10 {
			http.Error(w, "<html>413</html>", http.StatusRequestEntityTooLarge)
			return
		}
		httputil.NewSingleHostReverseProxy(ui).ServeHTTP(w, r)
	}))
	defer proxy.Close()

	sales := filepath.Join(t.TempDir(), "sales")
	noError(t, os.Mkdir(sales, 0o700))
	for day := range 250 {
		rows := "a,b,amount\n"
		for i := range 4 {
			rows += fmt.Sprintf("%d,%d,%d.5\n", i, day%17, i*(day%17)+day)
		}
		noError(t, os.WriteFile(filepath.Join(sales, fmt.Sprintf("day%d.csv", day)), []byte(rows), 0o600))
	}

	page, err := browser.Open(h.context(), chromium)
	noError(t, err)
	defer page.Close()
	shows := func(want string) {
		t.Helper()
		noError(t, page.Wait(`document.querySelector('.source').textContent.includes('sales') && !document.querySelector('fieldset').disabled`))
		if got, err := browser.Evaluate[string](page, `document.querySelector('#main').textContent`); !strings.Contains(got, want) {
			t.Fatalf("the form says %q, want %q: %v", got, want, err)
		}
	}
	noError(t, page.Navigate(proxy.URL+"/#/submit"))
	noError(t, page.Choose("input[name=folder]", sales))
	shows("train: 1,000 records in sales")
	noError(t, page.Run(`document.querySelector('button.main').click()`))
	shows("Submitted: sales-1")

	h.run("anna", "", "submit", sales, "--target", "amount")
	records := regexp.MustCompile(`(?m)^records +\d+`)
	got, want := records.FindString(h.run("anna", "", "jobs", "sales-1")), records.FindString(h.run("anna", "", "jobs", "sales-2"))
	if want == "" || !slices.Equal(strings.Fields(got), strings.Fields(want)) {
		t.Errorf("the job of the web UI has %q, and that of submit %q", got, want)
	}
}
