package lockstep_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
)

// textTables writes train.csv with some rows, and test.csv with 1,500.
func textTables(t *testing.T, header string, rows int, row func(*rand.Rand) string) (dir string) {
	dir, r := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	for i, name := range []string{"train.csv", "test.csv"} {
		lines := []string{header}
		for range []int{rows, 1500}[i] {
			lines = append(lines, row(r))
		}
		write(t, filepath.Join(dir, name), strings.Join(lines, "\n"))
	}
	return dir
}

func trainTextTable(t *testing.T, dir string, set ...string) (*lockstep.Result, string) {
	t.Helper()
	text := "name: texts\ndata: {train: train.csv, test: test.csv, target: y}\nmodel: auto\n"
	return train(t, lockstep.Job{Text: text, DataRoot: dir, Set: set}, lockstep.Options{Workers: 1})
}

func wordNumber(n int) string { return fmt.Sprintf("%c%c%c", 'a'+n%26, 'a'+n/26%26, 'a'+n/676) }

// The titles are in the language of the market, and tell nothing else.
func TestAUselessTextIsHarmless(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	t.Parallel()
	dir := textTables(t, "title,market,size,y", 700, func(r *rand.Rand) string {
		market, size := r.IntN(5), r.NormFloat64()
		var title []string
		for i := range 14 {
			vocabulary := 1200
			if i < 3 {
				vocabulary = 8
			}
			title = append(title, wordNumber(1200*market+r.IntN(vocabulary)))
		}
		return fmt.Sprintf("%s,m%d,%.2f,%.2f", strings.Join(title, " "), market, size, float64(market)+size+r.NormFloat64())
	})

	with, _ := trainTextTable(t, dir, "data.columns.title=text")
	without, _ := trainTextTable(t, dir, "data.columns.title=ignore")
	if with.Metrics["r2"] < without.Metrics["r2"]-0.03 || without.Metrics["r2"] < 0.7 {
		t.Errorf("R2 is %.3f with the titles, and %.3f without", with.Metrics["r2"], without.Metrics["r2"])
	}
}

// One word of each review tells its tone, and occurs in two or three training rows.
func TestAWeakTextIsLearned(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	t.Parallel()
	dir := textTables(t, "review,hour,y", 200, func(r *rand.Rand) string {
		tone := r.IntN(2)
		review := wordNumber(1000*(1+tone) + r.IntN(40))
		for range 7 {
			review += " " + wordNumber(r.IntN(150))
		}
		return fmt.Sprintf("%s,%d,%s", review, r.IntN(24), []string{"bad", "good"}[tone])
	})

	got, _ := trainTextTable(t, dir)
	if auc := got.Metrics["roc_auc"]; auc < 0.7 {
		t.Errorf("the AUC is %.3f", auc)
	}
}

func TestAutomaticJobsStartFromTextModels(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	dir := textTables(t, "review,hour,y", 100, func(r *rand.Rand) string {
		return fmt.Sprintf("%s %s %s,%d,%.2f", wordNumber(r.IntN(20)), wordNumber(r.IntN(20)), wordNumber(r.IntN(20)), r.IntN(24), r.Float64())
	})
	first, file := trainTextTable(t, dir, "epochs=1", "data.columns.review=text")
	again, _ := trainTextTable(t, dir, "start.weights="+file, "epochs=1", "optimizer.adamw.lr=0")
	if diff := again.Metrics["rmse"] - first.Metrics["rmse"]; diff > 1e-6 || diff < -1e-6 {
		t.Errorf("the model has %v, and then %v", first.Metrics, again.Metrics)
	}
}

func TestContinuedTextsKeepFittingGroups(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	text := func(r *rand.Rand) string {
		return wordNumber(r.IntN(20)) + " " + wordNumber(r.IntN(20)) + " " + wordNumber(r.IntN(20))
	}
	dir := textTables(t, "title,body,y", 100, func(r *rand.Rand) string { return fmt.Sprintf("%s,%s,%.2f", text(r), text(r), r.Float64()) })
	_, file := trainTextTable(t, dir, "epochs=1", "data.columns.title=ignore")

	for set, want := range map[string]string{
		"start.weights=" + file:                       "epsilon",
		"start.weights=" + file + " optimizer=sgd":    "lr_factor: 0.1",
		"model=" + file:                               "epsilon",
		"model=" + file + " optimizer.adamw.l1=0.001": "lr_factor: 0.1",
		"model=" + file + " optimizer.adamw.lr=0.2":   "lr_factor: 0.5",
		"model=" + file + " optimizer=adam":           "lr_factor: 0.1",
	} {
		_, next := trainTextTable(t, dir, append(strings.Fields(set), "epochs=1")...)
		stored, err := os.ReadFile(next)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Count(stored, []byte(want)) != 1 {
			t.Errorf("with %s, the job has not one group with %s", set, want)
		}
	}
}
