package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// writeCustomers writes the table t.csv, with numbers, dates, categories, ids and a text, into a new folder.
func writeCustomers(t *testing.T) (dir string) {
	dir = t.TempDir()
	table := "day,town,shop,size,note,labels,churn,paid\n"
	for i := range 360 {
		table += fmt.Sprintf("2024-%02d-%02d,town%d,shop%d,%s,note %d of many,%s,%s,%d\n", 1+i%12, 1+i%28, i%3, i*7%120,
			[]string{"", "3", "-1", "900", "4.5"}[i%5], i, []string{"a|b", "b", "c|a", "c"}[i%4], []string{"no", "yes", "no"}[i*i%7%3], i*i%97)
	}
	noError(t, os.WriteFile(filepath.Join(dir, "t.csv"), []byte(table), 0o600))
	return dir
}

// TestOneHashOfAutomaticJobs covers the default model with each kind of target.
func TestOneHashOfAutomaticJobs(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir, c := writeCustomers(t), newMixedCluster(t, withoutFiles(t))
	for name, text := range map[string]string{
		"class":     "data: {train: t.csv, target: churn}",
		"labels":    "data: {train: t.csv, target: labels}",
		"items":     "data: {train: t.csv, user: paid, item: shop, time: day, refit: true}",
		"several":   "data: {train: t.csv, target: [churn, paid, labels]}",
		"quantiles": "data: {train: t.csv, target: paid}\nloss: {quantile: [0.1, 0.5, 0.9]}",
		"anomalies": "data: {train: t.csv, validation: {fraction: 0.1}}\nrecipe: denoising_autoencoder",
	} {
		file := filepath.Join(dir, name+".yaml")
		noError(t, os.WriteFile(file, []byte("name: auto\nglobal_batch: 16\nearly_stop: {patience: 1000}\n"+text), 0o600))
		t.Run(name, func(t *testing.T) { c.in(t).oneHash(file) })
	}
}

// TestOneLineAndItsJobFile trains a table from one line and from the file that init writes, and uses the model.
func TestOneLineAndItsJobFile(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir, c := writeCustomers(t), newMixedCluster(t)
	table, file, model := filepath.Join(dir, "t.csv"), filepath.Join(dir, "job.yaml"), filepath.Join(dir, "m.safetensors")
	run := func(want string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(c.context(), program("lockstep"), args...)
		cmd.Env = append(os.Environ(), "LOCKSTEP_COORDINATORS="+strings.Join(c.addresses, ","))
		text, err := cmd.CombinedOutput()
		out := string(text)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("lockstep %s: %v, want %q in\n%s", strings.Join(args, " "), err, want, out)
		}
		return out
	}
	line := []string{table, "--target", "paid", "--quantiles", "0.1,0.5,0.9", "--set", "epochs=2"}
	_, hash, _ := strings.Cut(run("weights sha256:", append([]string{"submit", "--out", model}, line...)...), "weights sha256:")
	run("wrote", append([]string{"init", "--out", file}, line...)...)
	run(hash[:64], "submit", file, "--watch")
	run("line,quantile_0.1,quantile_0.5,quantile_0.9,error\n2,", "predict", model, "--records", table, "--format", "csv")
}
