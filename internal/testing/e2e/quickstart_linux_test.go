package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// TestQuickstart runs the commands of docs/start/quickstart.md, and compares their output. Both machines are folders
// on this one. The table is generated, and a tiny random model stands in for SmolLM2. It needs curl.
func TestQuickstart(t *testing.T) {
	tier.From(t, tier.All)
	w := &world{homes: newHomes(t, 2)}
	quickstartStandIns(t, w.dir)
	page := readFile(t, filepath.Join("..", "..", "..", "docs", "start", "quickstart.md"))
	for _, c := range transcript(strings.NewReplacer("10.0.0.1:7400", w.addresses[0], "127.0.0.1:8080", w.addresses[1]).Replace(page)) {
		switch args := w.withTokens(c.args); args[0] + " " + args[1] {
		case "lockstep up":
			w.shows(c, w.background(c.machine, "Ctrl-C", args))
		case "lockstep join":
			w.shows(c, w.background(c.machine, "session opened", args))
		case "pkill -KILL":
			w.killWhileTraining(c.machine, "first", "housing-1", 2)
		case "lockstep watch":
			w.shows(c, w.foreground(c.machine, args...))
			w.checkSameHash()
			if log := w.foreground(c.machine, "lockstep", "logs", args[2]); !regexp.MustCompile(`generation \d+:.* is (disconnected|lost)`).MatchString(log) {
				t.Errorf("the job did not lose a worker:\n%s", log)
			}
			w.interrupt(c.machine)
		case "lockstep serve":
			w.shows(c, w.background(c.machine, "http://"+w.addresses[1], args))
		default:
			w.shows(c, w.foreground(c.machine, args...))
		}
	}
	if !strings.Contains(w.printed, `"role":"assistant"`) {
		t.Error("the transcript does not end with an answer of the server")
	}
}

// quickstartStandIns makes the folders of the machines, and replaces all that they would download.
func quickstartStandIns(t *testing.T, dir string) {
	model := t.TempDir()
	for _, from := range []string{"models/pretrained/testdata/llama", "data/dataset/testdata/letters"} {
		noError(t, os.CopyFS(model, os.DirFS(filepath.Join("..", "..", from))))
	}
	hubtest.Edit(t, model, "config.json", map[string]any{"max_position_embeddings": 512})
	hubtest.Serve(t, map[string]string{"HuggingFaceTB/SmolLM2-135M-Instruct": model})
	t.Setenv("LOCKSTEP_MIRROR", os.Getenv("HF_ENDPOINT")) // it has no data, and `example` keeps the table that it finds
	t.Setenv("LOCKSTEP_THREADS", "1")
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	table := "rooms,age,median_house_value\n"
	for i := range 1000 {
		table += fmt.Sprintf("%d.5,%d.5,%d\n", i%37, i%53, 9000*(i%37)-500*(i%53)+i%7)
	}
	hubtest.Write(t, dir, "first/examples/housing/housing.csv", table)
	noError(t, os.Mkdir(filepath.Join(dir, "other"), 0o700))
}
