package runs

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// However a job file and an override spell a setting, it is listed under one name, with the value of the resolved job.
func TestSettingsHaveOneName(t *testing.T) {
	known := newLister()
	for _, c := range []struct{ file, override, name, want string }{
		{"optimizer: {adam: {lr: 0.002}}", "lr=2e-3", "lr", "0.002"},
		{"optimizer: {adamw: 0.002}", "optimizer.adamw.lr=0.002", "lr", "0.002"},
		{"optimizer: {sgd: {lr: 0.5}}", "optimizer.lr=0.5", "lr", "0.5"},
		{"optimizer: adam", "", "lr", "0.001"},
		{"optimizer: {adam: {}}", "", "lr", "0.001"},
		{"optimizer: {sgd: {lr: 0.5}}", "optimizer=sgd", "optimizer", "sgd"},
		{"optimizer: {adamw: {weight_decay: 0.5}}", "optimizer.adamw.weight_decay=0.5", "optimizer.weight_decay", "0.5"},
		{"global_batch: 32", "global_batch=32", "batch_size", "32"},
		{"global_batch: 32", "batch_size=32", "batch_size", "32"},
		{"model: [relu, {dense: 8}]", "model[1].dense.units=8", "model[1].dense", "8"},
		{"model: [relu, {dense: {units: 8}}]", "model[1].dense=8", "model[1].dense", "8"},
		{"model: [ensemble]", "", "model[0].ensemble", "8"},
		{"metrics: [accuracy, f1]", "", "metrics", "[accuracy, f1]"},
		{"epochs: 1", "", "seed", "0"},
		{"seed: 7\nepochs: 1", "", "seed", "7"},
		{"damaged: [\nepochs: 2", "", "epochs", "2"},
		{"damaged: [", "lr=0.1", "lr", "0.1"},
	} {
		var want []string
		if c.override != "" {
			want = []string{c.name}
		}
		settings, overridden := known.listed([]byte(c.file), strings.Fields(c.override))
		if settings[c.name] != c.want || !slices.Equal(overridden, want) {
			t.Errorf("%q with %q: the settings are %v and %v are overridden; want %s=%s", c.file, c.override, settings, overridden, c.name, c.want)
		}
	}
}

// All users of a cluster see the list of runs, so it must be small and must not quote the training data.
func TestListedSettingsOmitLargeAndPrivateFields(t *testing.T) {
	file := "epochs: 2\nshared_prefix:\n  tokens: [11, 12]\nmodel:\n" + strings.Repeat("  - {dense: 8}\n", 5000) + "lanes: 4\n"
	got, _ := newLister().listed([]byte(file), nil)
	if diff := cmp.Diff(map[string]string{"epochs": "2", "lanes": "4", "seed": "0", "shared_prefix": "true"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Runs share the parsed fields of their job files, so one run's overrides must not show up in another run.
func TestListedSettingsDoNotAffectOtherRuns(t *testing.T) {
	l := newLister()
	file := []byte("# a comment\nmodel:\n- {dense: 8}\n\n- relu\nepochs: 2\n")
	l.listed(file, []string{"clip=1"})

	got, overridden := l.listed(file, nil)
	if diff := cmp.Diff(map[string]string{"model[0].dense": "8", "model[1]": "relu", "epochs": "2", "seed": "0"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if len(overridden) > 0 {
		t.Errorf("%v are overridden, want none", overridden)
	}
}
