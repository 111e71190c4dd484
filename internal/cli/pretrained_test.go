package cli

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
)

func TestCommandsTakePretrainedModels(t *testing.T) {
	hubtest.Serve(t, map[string]string{"tiny/bert": hubtest.Folder(t, "bert")})
	t.Chdir(t.TempDir())
	hubtest.Write(t, ".", "t.csv", "review,stars\nw5 w6,0\nw7,2\n")
	hubtest.Write(t, ".", "job.yaml", "name: x\ndata: {format: csv, train: t.csv, target: stars, columns: {review: text}}\nmodel: hf://tiny/bert\n")
	for _, c := range []struct{ command, want, not string }{
		{"validate job.yaml", "bert, full", "attention.self.query"},
		{"validate job.yaml", "loss: mse", "sha256"},
		{"validate job.yaml --layers", "attention.self.query", "bert, full"},
		{"validate job.yaml --resolved", "hidden_size", "LAYER"},
		{"data job.yaml", "review", "error"},
		{"predict hf://tiny/bert --records t.csv --text review", "LABEL_", "error"},
		{"eval hf://tiny/bert --records t.csv --text review --target stars", "accuracy", "error"},
		{"eval --job job.yaml --data train --set model.output=labels --set data.columns.stars=category", "accuracy", "error"},
	} {
		if out, err := typed(t, strings.Fields(c.command)...); err != nil || !strings.Contains(out, c.want) || strings.Contains(out, c.not) {
			t.Errorf("%s: %v, want %q without %q in\n%s", c.command, err, c.want, c.not, out)
		}
	}
	for command, want := range map[string]string{
		"predict hf://tiny/bert --records t.csv":            `no column "text"`,
		"eval hf://tiny/bert --records t.csv --text review": `no column "label"`,
		"predict hf://tiny/bert":                            "is a pretrained model",
	} {
		if _, err := typed(t, strings.Fields(command)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", command, err, want)
		}
	}
}
