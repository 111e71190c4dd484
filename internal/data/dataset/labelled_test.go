package dataset

import (
	"context"
	"errors"
	"image/color"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// New records with targets are read as the test set of the job, from what a model file says.
func TestOpenLabelled(t *testing.T) {
	red := pngOf(t, 4, 4, plain(color.NRGBA{200, 10, 20, 255}))
	root := folder(t, map[string][]byte{
		"houses.csv": []byte(houses), "new.csv": []byte("area,where,age,price\n150,north,1,1500\n250,\"south, far\",,900\n"),
		"days.csv": []byte("a,b\n1,5\n2,7\n4,8\n8,6\n9,1\n"), "weights.csv": []byte("a,b,w\n1,5,1\n2,7,2\n"),
		"pets/cat/a.png": red, "pets/dog/b.png": red, "more/dog/c.png": red,
		"images": idxFile(ramp(24), 3, 2, 4), "labels": idxFile(labels(3, 3), 3), "more.idx": idxFile(ramp(16), 2, 2, 4), "more.labels": idxFile(labels(2, 3), 2),
		"a.txt": []byte("to be or not to be"), "b.txt": []byte("or not to be to be"),
	})
	for name, section := range map[string]map[string]any{
		"values":  with(csvSection, map[string]any{"test": "new.csv"}),
		"classes": with(csvSection, map[string]any{"test": "new.csv", "target": "where"}),
		"weights": {"format": "csv", "train": "weights.csv", "test": "weights.csv", "target": "b", "weight": "w"},
		"windows": {"format": "series", "train": "days.csv", "test": "days.csv", "target": "b", "window": 2},
		"folders": {"format": "images", "train": "pets", "test": "more", "size": 2},
		"idx":     with(idxSection, map[string]any{"test": map[string]any{"images": "more.idx", "labels": "more.labels"}}),
		"text":    {"format": "text", "train": "a.txt", "test": "b.txt", "length": 4},
	} {
		t.Run(name, func(t *testing.T) {
			spec, train, test := build(t, section, root)
			files := spec.Test
			for _, f := range []*string{&files.Path, &files.Images, &files.Labels} {
				if *f != "" {
					*f = filepath.Join(root, *f)
				}
			}
			set, err := OpenLabelled(t.Context(), spec, files, fitOf(train))
			if err != nil {
				t.Fatal(err)
			}
			defer set.Close()
			if diff := cmp.Diff(all(t, open(t, spec, root, test, "")), all(t, set)); diff != "" || set.Manifest().Digest() != test.Digest() {
				t.Errorf("(-test set +new):\n%s", diff)
			}
		})
	}
}

// Records from a pipe are read as those of a file, and a pipe without an end does not keep
// anybody waiting.
func TestStreamInput(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"houses.csv": []byte(houses)})
	spec, train, _ := build(t, csvSection, root)
	s, err := StreamInput(spec, strings.NewReader("age,area,where\n1,100,north\n2,200,west\n"), "standard input", fitOf(train))
	if err != nil {
		t.Fatal(err)
	}
	got, _ := streamed(t, s)
	if len(got) != 2 || got[0] != "0 2" || !strings.HasPrefix(got[1], `1 3 column "where": category "west" is not`) {
		t.Errorf("%q", got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	endless, w := io.Pipe()
	defer w.Close()
	if s, err = StreamInput(spec, endless, "standard input", fitOf(train)); err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := s.Each(ctx, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("without an end: %v", err)
	}
}
