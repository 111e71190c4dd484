package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

func loadModelFile(t *testing.T, path string) ([]checkpoint.Tensor, map[string]string) {
	t.Helper()
	tensors, metadata, _, err := checkpoint.LoadModel(path)
	if err != nil {
		t.Fatal(err)
	}
	return tensors, metadata
}

// Release 0.4 refuses a job with data.rules.
func TestOnlyFilesThatAnOlderReleaseMisreadsNameTheirReader(t *testing.T) {
	for _, c := range []struct{ commit, model, reader string }{
		{"609a4b5", "anomalies", "0.5"}, {"3f1003a", "anomalies", ""}, {"609a4b5", "classes", ""}, {"609a4b5", "forecast", ""},
	} {
		t.Run(c.commit+"/"+c.model, func(t *testing.T) {
			enterModelsOf(t, c.commit)
			if _, err := typed(t, "export", c.model+".safetensors", "--safetensors", "new.safetensors"); err != nil {
				t.Fatal(err)
			}
			_, metadata := loadModelFile(t, "new.safetensors")
			if job := metadata[startmodel.MetaJob]; metadata[startmodel.MetaReader] != c.reader || strings.Contains(job, "rules:") != (c.reader != "") {
				t.Errorf("the reader is %q, want %q; the job is\n%s", metadata[startmodel.MetaReader], c.reader, job)
			}
			records := map[bool]string{true: "sales.csv", false: "flats.csv"}[c.model == "forecast"]
			want, _ := typed(t, "predict", c.model+".safetensors", "--records", records, "--json")
			if got, err := typed(t, "predict", "new.safetensors", "--records", records, "--json"); got != want || err != nil {
				t.Errorf("got %s, %v\nwant %s", got, err, want)
			}
		})
	}
}

func TestNewModelsNameTheirReader(t *testing.T) {
	t.Chdir(t.TempDir())
	rows := "year,quarter,period,v,y\n"
	for i := range 24 {
		rows += fmt.Sprintf("%d,%d,%d,\"[%d.5, 1]\",%d\n", 2020+i/4, 1+i%4, 1+i%4, i%3, i%5)
	}
	write(t, "t.csv", rows)
	const series = "format: series, window: 4, columns: {v: ignore}, "
	for data, reader := range map[string]string{
		series + "time: [year, quarter], rules: 3":                            "0.5",
		series + "time: [year, quarter]":                                      "0.7",
		series + "time: [year, quarter], rules: 4":                            "0.6", // 0.5 refuses the rules that it states
		series + "time: [year, period], per_year: 5, missing: last, rules: 3": "0.6",
		"format: table, columns: {v: vector}":                                 "0.7",
		"format: table, columns: {v: vector}, rules: 4":                       "0.6",
		"format: table, columns: {v: list}":                                   "",
	} {
		write(t, "job.yaml", "name: q\ndata: {train: t.csv, target: y, "+data+"}\n"+
			"model: [flatten, dense]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 4\nlanes: 1\nedition: 9\n")
		c, err := jobfile.Check(t.Context(), &jobfile.File{Path: "job.yaml"})
		if err == nil {
			err = outfile.Replace("q.safetensors", func(w io.Writer) error { return trained(t, c, 1).WriteSafetensors(w) })
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, metadata := loadModelFile(t, "q.safetensors"); metadata[startmodel.MetaReader] != reader {
			t.Errorf("%s: the metadata are %v", data, metadata)
		}
	}
}

func TestAFileForANewerReleaseIsRefused(t *testing.T) {
	enterModelsOf(t, "609a4b5")
	tensors, metadata := loadModelFile(t, "classes.safetensors")
	for reader, refused := range map[string]bool{"0.5": false, buildinfo.Number: false, "0.9": false, buildinfo.Number + "0": true, "0.99": true, "7.0": true, "next": true} {
		metadata[startmodel.MetaReader] = reader
		if _, err := checkpoint.SaveModel("new.safetensors", tensors, metadata); err != nil {
			t.Fatal(err)
		}
		check := func(use string, err error) {
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), fmt.Sprintf("needs lockstep release %q or newer", reader)) {
				t.Errorf("%s with the reader %s: %v", use, reader, err)
			}
		}
		_, err := model.ReadFile("new.safetensors")
		check("ReadFile", err)
		for _, line := range []string{
			"predict new.safetensors --records flats.csv",
			"eval new.safetensors --job classes.yaml",
			"export new.safetensors --safetensors copy.safetensors",
			"predict --job classes.yaml --set start.weights=new.safetensors",
		} {
			_, err := typed(t, strings.Fields(line)...)
			check(line, err)
		}
	}
}
