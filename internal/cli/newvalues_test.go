package cli

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// inFolderWithVisits changes to a new folder with visits.csv and a job for it. Only the patient predicts the score, so a
// model is nearly perfect on the patients that it knows, and no better than the mean on others.
func inFolderWithVisits(t *testing.T) {
	t.Chdir(t.TempDir())
	random := rand.New(rand.NewPCG(1, 2))
	table := "patient_id,dose,score\n"
	for patient := range 30 {
		level := 10 * random.NormFloat64()
		for range 12 {
			table += fmt.Sprintf("P%d,%.4f,%.2f\n", patient, random.Float64(), level+random.NormFloat64())
		}
	}
	const job = "name: visits\ndata: {format: table, train: visits.csv, target: score, columns: {patient_id: category}, test: {fraction: 0.2}, validation: {fraction: 0.1}}\n" +
		"model: [dense: 1]\nloss: mse\nmetrics: [r2]\noptimizer: {adam: {lr: 0.05}}\nglobal_batch: 32\nepochs: 12\n"
	for name, text := range map[string]string{"visits.csv": table, "job.yaml": job, "search.yaml": job + "search: {fields: {epochs: [1, 12]}}\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

type scoresOnValues[T any] struct {
	Metrics   map[string]T
	NewValues struct {
		Column  string
		Metrics map[string]T
	} `json:"new_values"`
}

func wantChance(t *testing.T, column string, r2 float64) {
	t.Helper()
	if column != "patient_id" || r2 > 0.2 || r2 == 0 {
		t.Errorf("new values of %q have the r2 %v, want chance on patient_id", column, r2)
	}
}

func TestTrainReportsBothScores(t *testing.T) {
	inFolderWithVisits(t)
	r := typedJSON[scoresOnValues[float64]](t, "train", "job.yaml", "--workers=1", "--runs=runs", "--checkpoint-dir=none")
	if r.Metrics["r2"] < 0.9 {
		t.Errorf("known patients have the r2 %v", r.Metrics["r2"])
	}
	wantChance(t, r.NewValues.Column, r.NewValues.Metrics["r2"])

	for line, want := range map[string]string{"runs --runs=runs": "new_values loss", "runs show visits --runs=runs": `test on new values of "patient_id"`} {
		if out := typedLine(t, line); !strings.Contains(out, want) {
			t.Errorf("%s lacks %q:\n%s", line, want, out)
		}
	}
}

func TestExperimentsReportBothScores(t *testing.T) {
	tier.From(t, tier.CI)
	inFolderWithVisits(t)
	folds := typedJSON[scoresOnValues[struct{ Mean float64 }]](t, "cv", "job.yaml", "--folds=2", "--workers=1", "--runs=none")
	if r2 := folds.Metrics["r2"].Mean; r2 < 0.8 {
		t.Errorf("known patients have the r2 %v", r2)
	}
	wantChance(t, folds.NewValues.Column, folds.NewValues.Metrics["r2"].Mean)

	search := typedJSON[scoresOnValues[float64]](t, "tune", "search.yaml", "--workers=1", "--runs=none")
	wantChance(t, search.NewValues.Column, search.NewValues.Metrics["r2"])
}
