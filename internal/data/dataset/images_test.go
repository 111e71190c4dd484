package dataset

import (
	"archive/tar"
	"bytes"
	"errors"
	"image"
	"image/color"
	"image/jpeg"
	"image/png"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/testing/oserr"
	"github.com/lockstep-ml/lockstep/internal/testing/records"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// pngOf returns a w x h PNG whose pixel (x, y) is at(x, y).
func pngOf(tb testing.TB, w, h int, at func(x, y int) color.Color) []byte {
	tb.Helper()
	img := image.NewNRGBA(image.Rect(0, 0, w, h))
	for y := range h {
		for x := range w {
			img.Set(x, y, at(x, y))
		}
	}
	var b bytes.Buffer
	if err := png.Encode(&b, img); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

func plain(c color.Color) func(int, int) color.Color {
	return func(int, int) color.Color { return c }
}

// folder writes files below a new directory.
func folder(tb testing.TB, files map[string][]byte) string {
	tb.Helper()
	dir := tb.TempDir()
	for name, data := range files {
		full := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(full), 0o755); err != nil {
			tb.Fatal(err)
		}
		if err := os.WriteFile(full, data, 0o644); err != nil {
			tb.Fatal(err)
		}
	}
	return dir
}

// archive returns a tar of files in the order of their names.
func archive(tb testing.TB, files map[string][]byte) []byte {
	tb.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range core.SortedKeys(files) {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(files[name]))}); err != nil {
			tb.Fatal(err)
		}
		if _, err := w.Write(files[name]); err != nil {
			tb.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

func pets(tb testing.TB) map[string][]byte {
	red, blue := color.NRGBA{200, 10, 20, 255}, color.NRGBA{0, 40, 250, 255}
	return map[string][]byte{
		"pets/train/dog/b.png":   pngOf(tb, 4, 4, plain(blue)),
		"pets/train/cat/a.PNG":   pngOf(tb, 9, 5, plain(red)),
		"pets/train/cat/c.png":   pngOf(tb, 2, 2, func(x, y int) color.Color { return color.NRGBA{uint8(10 * x), uint8(20 * y), 5, 255} }),
		"pets/train/cat/._a.png": []byte("not an image"),
		"pets/train/LICENSE":     []byte("text"),
		"pets/test/dog/d.png":    pngOf(tb, 3, 3, plain(blue)),
	}
}

// A folder and its archive are the same dataset.
func TestImages(t *testing.T) {
	files := pets(t)
	tarred := archive(t, files)
	root := folder(t, files)
	for name, data := range map[string][]byte{"pets.tar": tarred, "pets.tgz": packed(tarred)} {
		if err := os.WriteFile(filepath.Join(root, name), data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	digest := ""
	for path, under := range map[string]string{".": "pets/train", "pets": "train", "pets/train": "", "pets.tar": "pets/train", "pets.tgz": "pets/train/"} {
		section := map[string]any{"format": "images", "train": map[string]any{"path": path, "under": under},
			"test": map[string]any{"path": "pets.tar", "under": "pets/test"}, "size": 2, "scale": "none"}
		spec, m, test := build(t, section, root)
		if digest == "" {
			digest = m.Digest()
		}
		if m.Digest() != digest {
			t.Errorf("%s under %q is another dataset", path, under)
		}
		want := records.Input(nn.Value{Shape: []int{3, 2, 2}}, nn.Target{Kind: nn.TargetClass, Classes: 2, Names: []string{"cat", "dog"}})
		if diff := cmp.Diff(want, described(m)); diff != "" {
			t.Errorf("input (-want +got):\n%s", diff)
		}
		b := all(t, open(t, spec, root, m, ""))
		if !slices.Equal(b.Targets[0].I32, []int32{0, 0, 1}) || !slices.Equal(m.Fit.Classes, []string{"cat", "dog"}) {
			t.Errorf("classes %v of %v", b.Targets[0].I32, m.Fit.Classes)
		}
		pixels := []float32{200, 200, 200, 200, 10, 10, 10, 10, 20, 20, 20, 20, 0, 10, 0, 10, 0, 0, 20, 20, 5, 5, 5, 5}
		if diff := cmp.Diff(pixels, b.Inputs[0].F32[:24]); diff != "" {
			t.Errorf("pixels (-want +got):\n%s", diff)
		}
		if b := all(t, open(t, spec, root, test, "")); len(b.Targets[0].I32) != 1 || b.Targets[0].I32[0] != 1 || b.Inputs[0].F32[11] != 250 {
			t.Errorf("test set: classes %v, %v", b.Targets[0].I32, b.Inputs[0].F32)
		}
	}
	grey := map[string]any{"format": "images", "train": map[string]any{"path": "pets/train"}, "size": []any{1, 2}, "grey": true, "scale": "none", "stretch": true}
	spec, m, _ := build(t, grey, root)
	// 0.299*200 + 0.587*10 + 0.114*20 = 67.95
	if b := all(t, open(t, spec, root, m, "")); len(b.Inputs[0].F32) != 6 || b.Inputs[0].F32[0] != 68 {
		t.Errorf("grey: %v", b.Inputs[0].F32)
	}
}

func TestImagesRefuses(t *testing.T) {
	files := pets(t)
	cut := files["pets/train/dog/b.png"][:40]
	section := map[string]any{"format": "images", "train": map[string]any{"path": "p", "under": "pets/train"}, "size": 2}
	tested := with(section, map[string]any{"test": map[string]any{"path": "p", "under": "pets/test"}})
	elsewhere := with(section, map[string]any{"train": map[string]any{"path": "p", "under": "elsewhere"}})
	for want, c := range map[string]struct {
		files   map[string][]byte
		section map[string]any
	}{
		"p: pets/train/dog/b.png: is a truncated PNG file; copy it again; to skip unreadable images, set the largest": {map[string][]byte{"p": archive(t, with2(files, "pets/train/dog/b.png", cut))}, section},
		`p: pets/test/emu/d.png: class "emu" is not in the training set`:                                              {map[string][]byte{"p": archive(t, with2(files, "pets/test/emu/d.png", files["pets/test/dog/d.png"]))}, tested},
		"p: the path is neither a tar archive nor a folder":                                                           {map[string][]byte{"p": []byte(strings.Repeat("no archive", 200))}, section},
		"p: record 0: the archive is truncated at pets/test/dog/d.png":                                                {map[string][]byte{"p": archive(t, files)[:1300]}, section},
		"p: record 0: the gzip file is incomplete":                                                                    {map[string][]byte{"p": packed(archive(t, files))[:200]}, section},
		`p: no images were found in class folders under "elsewhere"`:                                                  {map[string][]byte{"p": archive(t, files)}, elsewhere},
		"give its parent folder": {map[string][]byte{"p": archive(t, map[string][]byte{"d.png": files["pets/test/dog/d.png"]})}, with(section, map[string]any{"train": "p"})},
		"is pets/test/dog/d.png": {map[string][]byte{"p": archive(t, files)}, elsewhere},
	} {
		if _, _, err := Build(t.Context(), decodeSpec(t, c.section), writeFiles(t, c.files)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestEvaluatingImagesWithoutClassFolders(t *testing.T) {
	root := folder(t, with2(pets(t), "new/a.png", pngOf(t, 2, 2, plain(color.White))))
	spec, train, _ := build(t, map[string]any{"format": "images", "train": "pets/train", "size": 2}, root)
	_, err := OpenLabelled(t.Context(), spec, Files{Path: filepath.Join(root, "new")}, fitOf(train))
	if want := "evaluation needs one subfolder per class"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want %q", err, want)
	}
}

// Links to files count as files; others, which have no image to read, are refused.
func TestImageLinks(t *testing.T) {
	root := folder(t, pets(t))
	section := map[string]any{"format": "images", "train": "linked", "size": 2}
	link := func(to, from string) {
		t.Helper()
		from = filepath.Join(root, "linked", from)
		if err := os.MkdirAll(filepath.Dir(from), 0o755); err != nil {
			t.Fatal(err)
		}
		tier.Symlink(t, filepath.Join(root, "pets", to), from)
	}
	link("train/cat/a.PNG", "cat/a.png")
	link("train/dog/b.png", "dog/b.png")
	spec, m, _ := build(t, section, root)
	if b := all(t, open(t, spec, root, m, "")); len(b.Targets[0].I32) != 2 {
		t.Errorf("classes %v of two links", b.Targets[0].I32)
	}
	refused := func(want string) {
		t.Helper()
		if _, _, err := Build(t.Context(), decodeSpec(t, section), root); err == nil || !matches(want, err.Error()) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	link("train/dog", "emu")
	refused("emu .*link to a folder.*remove")
	link("train/cat/a.PNG", "in/cat/a.png")
	link("train/dog/b.png", "in/dog/b.png")
	section["train"] = map[string]any{"path": "linked", "under": "in"}
	if _, _, err := Build(t.Context(), decodeSpec(t, section), root); err != nil {
		t.Errorf("a link outside under: %v", err)
	}
	section["train"] = "linked"
	if err := os.Remove(filepath.Join(root, "linked", "emu")); err != nil {
		t.Fatal(err)
	}
	link("nowhere", "dog/c.png")
	refused(regexp.QuoteMeta("dog/c.png: " + oserr.NotExist()))

	var b bytes.Buffer
	w := tar.NewWriter(&b)
	if err := errors.Join(w.WriteHeader(&tar.Header{Typeflag: tar.TypeLink, Name: "cat/a.png", Linkname: "dog/b.png"}), w.Close(),
		os.WriteFile(filepath.Join(root, "p"), b.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
	section["train"] = "p"
	refused(`cat/a\.png: .*link.*archive.*tar --dereference`)
}

// with2 returns files with one added or replaced; another of its folder's split is
// kept.
func with2(files map[string][]byte, name string, data []byte) map[string][]byte {
	out := map[string][]byte{name: data}
	for k, v := range files {
		if _, ok := out[k]; !ok && !(strings.HasPrefix(name, "pets/test/") && strings.HasPrefix(k, "pets/test/")) {
			out[k] = v
		}
	}
	return out
}

func FuzzImage(f *testing.F) {
	img := image.NewYCbCr(image.Rect(0, 0, 5, 3), image.YCbCrSubsampleRatio420)
	var b bytes.Buffer
	if err := jpeg.Encode(&b, img, nil); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes(), false)
	f.Add(pngOf(f, 3, 7, plain(color.White)), true)
	f.Fuzz(func(t *testing.T, data []byte, inTar bool) {
		section := map[string]any{"format": "images", "train": map[string]any{"path": "p"}, "size": []any{3, 2}}
		root := t.TempDir()
		if inTar {
			data = archive(t, map[string][]byte{"a/x.png": data, "b/y.jpg": data})
		}
		if err := os.WriteFile(filepath.Join(root, "p"), data, 0o644); err != nil {
			t.Fatal(err)
		}
		_, _, _ = Build(t.Context(), decodeSpec(t, section), root) // must not panic
	})
}
