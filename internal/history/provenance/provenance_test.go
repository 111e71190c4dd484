package provenance

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

func TestWrongBaseIsNamed(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root, base := t.TempDir(), hubtest.Folder(t, "bert")
	hubtest.Write(t, root, "texts.csv", hubtest.Texts(32))
	spec, err := job.Decode("job.yaml", []byte("name: tiny\ndata: {format: csv, train: texts.csv, target: category, columns: {text: text, category: category}}"),
		[]string{"model='" + base + "'"})
	must(err)
	j, err := prepare.Outline(t.Context(), spec, root)
	must(err)
	p, err := model.ProvenanceOf(j)
	must(err)
	locate := func() error {
		from := Sources{Root: root, Base: base}
		spec, err := Job(job.Reader{}, p, from)
		must(err)
		_, err = Locate(t.Context(), spec, root, p)
		return from.Explain(err)
	}
	refused := func(cause string) {
		t.Helper()
		err := locate()
		if err == nil || !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), "--base must name") || strings.Contains(err.Error(), "remove") {
			t.Errorf("got %v; want %q and advice on --base", err, cause)
		}
	}
	must(locate())

	path := filepath.Join(base, "model.safetensors")
	weights, err := os.ReadFile(path)
	must(err)
	weights[len(weights)-4] ^= 1
	must(os.WriteFile(path, weights, 0o644))
	refused("have the checksum")

	hubtest.Edit(t, base, "tokenizer.json", map[string]any{"post_processor": nil})
	refused("the tokenizer has the checksum")
}

func TestAdapterAndItsBaseAreFound(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const testdata = "../../models/pretrained/testdata/"
	root, base := t.TempDir(), t.TempDir()
	adapter, err := filepath.Abs(testdata + "adapters/attention")
	must(errors.Join(err, os.CopyFS(base, os.DirFS(testdata+"llama")), os.CopyFS(base, os.DirFS("../../data/dataset/testdata/letters"))))
	hubtest.Serve(t, map[string]string{"tiny/adapter": adapter})
	hubtest.Write(t, root, "chat.jsonl", `{"prompt": "a", "completion": "b"}`)
	for _, name := range []string{"hf://tiny/adapter", adapter} {
		spec, err := job.Decode("job.yaml", fmt.Appendf(nil, "name: tiny\ndata: chat.jsonl\nmodel: {pretrained: %q, base: %q}", name, base), nil)
		must(err)
		spec, err = prepare.Pin(t.Context(), spec, root, prepare.Downloads{})
		must(err)
		j, err := prepare.Outline(t.Context(), spec, root)
		must(err)
		p, err := model.ProvenanceOf(j)
		must(err)
		from := Sources{Root: root, Base: base}
		if name == adapter {
			_, err := Job(job.Reader{}, p, from)
			_, advice, found := strings.Cut(fmt.Sprint(err), "with --base, and the base model's path with --set ")
			if !found {
				t.Fatal(err)
			}
			from.Base, from.Files = adapter, []string{strings.Replace(advice, "PATH", base, 1)}
		}
		spec, err = Job(job.Reader{}, p, from)
		must(err)
		_, err = Locate(t.Context(), spec, root, p)
		must(err)
	}
}
