package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// Users of a secured cluster get unfinished models under the same rules as final ones.
func TestUnfinishedModelsOnASecuredCluster(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	h := newHomes(t, 1)
	join := regexp.MustCompile(`lockstep (join .*)`).FindStringSubmatch(h.serve("admin", "Ctrl-C", "up", "--listen", h.addresses[0], "--workers", "0"))[1]
	h.serve("worker", "session opened", append(strings.Fields(join), "--id", "w1", "--threads", "1")...)
	for _, user := range []string{"anna", "ben"} {
		h.run(user, "", "join", h.addresses[0], "--token", h.run("admin", "", "token", "create", "--user", user))
	}

	table := "user,item,x,y\n"
	for i := range 200 {
		table += fmt.Sprintf("u%d,i%d,%d,%d\n", i%13, i%17, i%7, i%7+i%3)
	}
	hubtest.Write(t, h.dir, "table.csv", table)
	hubtest.Write(t, h.dir, "job.yaml", "name: line\ndata: {format: csv, train: table.csv, target: y, columns: {user: ignore, item: ignore}}\n"+
		"model: [dense: 1]\nloss: mse\noptimizer: {sgd: 0.01}\nglobal_batch: 8\nlanes: 1\nepochs: 10000\n")
	path := func(name string) string { return filepath.Join(h.dir, name) }
	download := func(user, failure, id string) {
		t.Helper()
		h.run(user, failure, "download", id, "--unfinished", "--out", path(id+".safetensors"))
	}
	await := func(id, text string) {
		h.until(id+" logs "+text, func() bool { return strings.Contains(h.run("anna", "", "logs", id), text) })
	}

	// The rate grows slowly until the loss overflows, so the job fails long after its first checkpoint.
	h.run("anna", "finite", "submit", path("job.yaml"), "--watch", "--lr", "5", "--set", "schedule={cosine: {warmup: 20000}}", "--set", "checkpoint.every=100")
	download("ben", "owner", "line-1")
	download("anna", "", "line-1")
	if out := h.run("anna", "", "verify", path("line-1.safetensors"), "--show"); !strings.Contains(out, "unfinished: taken after step") {
		t.Errorf("the model of the failed job is not marked as unfinished:\n%s", out)
	}

	// Only the owner and the administrators may download the model of a cancelled job, too.
	id := h.run("anna", "", "submit", path("table.csv"), "--user", "user", "--item", "item", "--rating", "y",
		"--epochs", "10000", "--set", "early_stop=null", "--set", "checkpoint.every=10")
	await(id, "checkpoint at")
	h.run("anna", "", "cancel", id)
	download("ben", "owner", id)
	download("anna", "", id)
	download("admin", "", id)

	// The command has resolved that job itself, and the list must still show what the user has changed.
	if out := h.run("ben", "", "runs", "-c", "joined"); !strings.Contains(out, "epochs=10000") {
		t.Errorf("the list lacks the settings of %s:\n%s", id, out)
	}

	id = h.run("anna", "", "submit", path("job.yaml"), "--set", "checkpoint.every=1000000000")
	h.until(id+" has trained", func() bool { return strings.Contains(h.run("anna", "", "jobs", id), "loss") })
	download("anna", "cancel the job while it trains", id)

	// Cancelling saves the last step, and the coordinators get a copy.
	if out := h.says("anna", "cancel", id); !strings.Contains(out, "download its weights") {
		t.Errorf("cancel does not offer the weights:\n%s", out)
	}
	download("anna", "", id)
	await(id, "is durable")
	if out := h.says("anna", "resume", id); strings.Contains(out, "from the beginning") {
		t.Errorf("the job starts over:\n%s", out)
	}
	continues := regexp.MustCompile(`queued again; it continues from (the end of )?epoch`)
	h.until(id+" logs that it continues", func() bool { return continues.MatchString(h.run("anna", "", "logs", id)) })
}
