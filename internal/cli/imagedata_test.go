package cli

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"image"
	"image/png"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/workflow/serve"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// The packages webdataset and datasets wrote these files.
func TestOneLineOnImagesInParts(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../data/dataset/testdata/parts")); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)

	for _, c := range []struct{ data, classes, validation string }{
		{"cls/train-*", "[0 1]", "cls/validation-000000.tar.gz"},
		{"json", "[blue red]", "json/validation-*"},
		{"hub", "[blue red]", "hub/" + validationShard},
	} {
		f := &jobfile.File{Path: c.data, Auto: &jobfile.Auto{}, Overrides: []string{"data.size=4", "augment=[]", "optimizer=adam", "global_batch=12", "lanes=1", "epochs=30"}}
		classes := fmt.Sprint(trainTo(t, f))
		if got := typedJSON[evalJSON](t, "eval", "m.safetensors", "--records", c.validation); classes != c.classes || got.Metrics["accuracy"] != 1 {
			t.Errorf("%s: classes %s, evaluation %+v", c.data, classes, got)
		}
	}
	if out, err := typed(t, "predict", "m.safetensors", "--records", "hub/data/test-*"); err != nil || !strings.Contains(out, unlabeledShard+"#1") {
		t.Errorf("prediction: %s, error %v", out, err)
	}
}

func TestDim16BitImagesKeepTheirContrast(t *testing.T) {
	t.Chdir(t.TempDir())
	table := "file,class\n"
	for i := range 16 {
		class := []string{"dim", "bright"}[i%2]
		name, file := fmt.Sprintf("cells/%s/%d.png", class, i), new(bytes.Buffer)
		pixel := &image.Gray16{Pix: []byte{0, byte(i + i%2*200)}, Stride: 2, Rect: image.Rect(0, 0, 1, 1)}
		if err := errors.Join(os.MkdirAll(path.Dir(name), 0o700), png.Encode(file, pixel)); err != nil {
			t.Fatal(err)
		}
		write(t, name, file.String())
		table += name + "," + class + "\n"
	}
	write(t, "cells.csv", table)

	for records, data := range map[string]string{
		"cells":     "format: images, size: 1}\nmodel: [flatten, dense]",
		"cells.csv": "format: table, target: class, columns: {file: image, class: category}, inputs: {x: [file]}, image: {size: 1}}\nmodel: [{flatten: {from: x}}, dense]",
	} {
		text := "name: cells\ndata: {train: " + records + ", " + data + "\nloss: cross_entropy\nmetrics: [accuracy]\noptimizer: {adam: {lr: 0.1}}\nepochs: 30\nglobal_batch: 8\nlanes: 1\n"
		for mark, accuracy := range map[string]float64{"resolved: true": 0.5, "": 1} {
			write(t, "job.yaml", text+mark)
			trainTo(t, &jobfile.File{Path: "job.yaml"})
			if got := typedJSON[evalJSON](t, "eval", "m.safetensors", "--records", records); got.Metrics["accuracy"] != accuracy {
				t.Errorf("%s, %s: %+v", records, mark, got)
			}
			if accuracy == 1 {
				checkDimAnswers(t, records)
			}
			if out, err := typed(t, "data", "job.yaml"); err != nil || strings.Contains(out, "16-bit") == (accuracy == 1) {
				t.Errorf("%s, %s: %s, error %v", records, mark, out, err)
			}
		}

		for stated, want := range map[string]int{"\nedition: 10": 11, "\nedition: 9": 9} { // 11 keeps workers of release 0.8 away
			resolved := [3][]byte{[]byte(text + stated)}
			for i := range 2 {
				checked, err := jobfile.Check(t.Context(), &jobfile.File{Path: "job.yaml", Content: resolved[i]})
				if err != nil {
					t.Fatal(err)
				}
				resolved[i+1] = checked.Spec.File()
				if checked.Spec.Edition != want {
					t.Errorf("%s: edition %d, want %d", records, checked.Spec.Edition, want)
				}
			}
			if !bytes.Equal(resolved[1], resolved[2]) {
				t.Errorf("resolving again changes\n%s\nto\n%s", resolved[1], resolved[2])
			}
		}
	}
}

// checkDimAnswers asks predict and the server for the classes of two images that 16 bits would make equally black.
func checkDimAnswers(t *testing.T, records string) {
	server, err := serve.New(t.Context(), serve.Config{Name: "m", Threads: 1, Limits: serve.Limits{Body: 1 << 20, Records: 1, Queue: 1}, Log: log.New(io.Discard, "", 0),
		Open: func(context.Context) (*model.Model, error) {
			return model.Open("m.safetensors", model.Options{Threads: 1})
		}})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()

	for i, class := range []string{"dim", "bright"} {
		file, err := os.ReadFile(fmt.Sprintf("cells/%s/%d.png", class, i))
		if err != nil {
			t.Fatal(err)
		}
		input, body := "new.png", string(file)
		write(t, input, body)
		if records == "cells.csv" {
			input, body = "new.csv", `[{"file": "data:image/png;base64,`+base64.StdEncoding.EncodeToString(file)+`"}]`
			write(t, input, "file\nnew.png\n")
		}

		predicted, err := typed(t, "predict", "m.safetensors", "--records", input, "--top", "1")
		served := httptest.NewRecorder()
		server.ServeHTTP(served, httptest.NewRequest("POST", "http://localhost/predict?top=1", strings.NewReader(body)))
		for _, answer := range []string{predicted, served.Body.String()} {
			if err != nil || regexp.MustCompile(`\b(dim|bright)\b`).FindString(answer) != class {
				t.Errorf("%s: want %s, got %s, error %v", records, class, answer, err)
			}
		}
	}
}
