//go:build browser

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/browser"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// writeFlats writes a table with the given number of rows, whose last column is the rent.
func writeFlats(t *testing.T, path string, n int) {
	rows := "area,rooms,rent\n"
	for i := range n {
		rows += fmt.Sprintf("%d,%d,%d\n", 30+i%97, 1+i%5, 10*(30+i%97)+50*(i%5)+n)
	}
	noError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	noError(t, os.WriteFile(path, []byte(rows), 0o600))
}

// In Firefox, a user uploads a folder with two splits, and downloads the model.
func TestBrowserFirefoxTrainsOnAFolder(t *testing.T) {
	tier.From(t, tier.All)
	program := tier.Program(t, "firefox-esr", "Debian: firefox-esr")
	h := newHomes(t, 1)
	h.serve("first", "Ctrl-C", "up", "--listen", h.addresses[0], "--threads", "1")
	h.run("anna", "", "join", h.addresses[0], "--token", h.run("first", "", "token", "create", "--user", "anna"))
	url := regexp.MustCompile(`http://\S+`).FindString(h.serve("anna", "Ctrl-C", "ui", "-c", "joined", "--port", "0"))

	folder, downloads := filepath.Join(t.TempDir(), "flats"), t.TempDir()
	writeFlats(t, filepath.Join(folder, "train.csv"), 300)
	writeFlats(t, filepath.Join(folder, "test.csv"), 70)
	writeFlats(t, filepath.Join(folder, ".backup", "train.csv"), 5)

	firefox, err := browser.OpenFirefox(h.context(), program, t.TempDir(), downloads)
	noError(t, err)
	defer firefox.Close()
	noError(t, firefox.Navigate(url+"/#/submit"))
	noError(t, firefox.WaitFor(time.Minute, `document.querySelector('input[webkitdirectory]:enabled')`))
	noError(t, firefox.ChooseFolder("label:has([webkitdirectory])", folder))
	follow := func(steps ...string) {
		for _, step := range steps {
			noError(t, firefox.WaitFor(time.Minute, step))
		}
	}
	follow(showing("main", "300 records"), showing("main", "70 records"), clicking("Submit"), clicking("flats-1"))
	// The worker has a lower priority than the browsers, so its training must not count against the page's time limit.
	h.run("anna", "", "watch", "flats-1")
	follow(showing("h2", "70 test records"), clicking("Download the model"))

	// Firefox creates an empty file first, and replaces it once the download is complete.
	model, reference := filepath.Join(downloads, "flats-1.safetensors"), filepath.Join(t.TempDir(), "reference.safetensors")
	h.until("the model is downloaded", func() bool {
		info, err := os.Stat(model)
		return err == nil && info.Size() > 0
	})
	h.run("anna", "", "download", "flats-1", "--out", reference)
	if readFile(t, model) != readFile(t, reference) {
		t.Error("the file that Firefox has saved differs from that of lockstep download")
	}
}

// On a cluster with TLS, a user with a certificate can neither see the records of another user nor cancel her job. A
// visitor with the shared token can do both.
func TestBrowserSignsInToAClusterWithTwoUsers(t *testing.T) {
	b := newTab(t, "status of 401", "status of 409") // the sign-in form, and a refused Cancel
	h := newHomes(t, 1)
	tokenFile, table := filepath.Join(h.dir, "page-token"), filepath.Join(h.dir, "flats.csv")
	h.env = []string{"LOCKSTEP_PAGE_TOKEN=" + tokenFile}
	h.serve("first", "Ctrl-C", "up", "--listen", h.addresses[0], "--threads", "1")
	h.env = nil
	for _, user := range []string{"anna", "bob"} {
		h.run(user, "", "join", h.addresses[0], "--token", h.run("first", "", "token", "create", "--user", user))
	}
	writeFlats(t, table, 300)
	h.run("anna", "", "submit", table, "--target", "rent", "--set", "epochs=2", "--out", filepath.Join(h.dir, "model.safetensors"))
	annas := h.run("anna", "", "submit", jobFile, "--set", "workers.min=2")
	bobs := h.run("bob", "", "submit", jobFile, "--set", "workers.min=2")

	own := regexp.MustCompile(`http://\S+`).FindString(h.serve("bob", "Ctrl-C", "ui", "-c", "joined", "--port", "0"))
	b.open(own + "/#/run/flats-1")
	b.shows(".facts", "Only the owner of this job")
	b.wait(`!document.querySelector('.worst')`)
	b.open(own + "/#/run/" + annas)
	b.click("Cancel")
	b.shows("header.run .error", "anna")
	b.open(own + "/#/run/" + bobs)
	b.click("Cancel")
	b.shows(".title", "cancelled by bob")

	// A link to a run leads there, even after a wrong token.
	noError(t, b.AcceptCertificates())
	site := "https://" + h.addresses[0]
	b.open(site + "/#/run/flats-1")
	b.fill("token", "not the token")
	b.click("Sign in")
	b.shows("[role=alert]", "not the token")
	b.fits("sign-in", "main")
	b.fill("token", strings.TrimSpace(readFile(t, tokenFile)))
	b.click("Sign in")
	b.shows("h1", "flats-1")
	b.shows(".worst", "area")

	b.open(site + "/")
	b.shows(".runs", "anna", "bob")
	b.click(annas)
	b.click("Cancel")
	b.shows(".title", "cancelled by page")
}
