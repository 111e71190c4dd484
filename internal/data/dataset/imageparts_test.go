package dataset

import (
	"archive/tar"
	"bytes"
	"fmt"
	"image/color"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// tarOf returns an archive of entries NAME=CONTENT, in their order. A name alone is an image.
func tarOf(tb testing.TB, entries string) []byte {
	var file bytes.Buffer
	w := tar.NewWriter(&file)
	for entry := range strings.SplitSeq(entries, " ") {
		name, content, ok := strings.Cut(entry, "=")
		if !ok {
			content = string(pngOf(tb, 2, 2, plain(color.White)))
		}
		_ = w.WriteHeader(&tar.Header{Name: name, Size: int64(len(content))}) // Close reports errors
		_, _ = w.Write([]byte(content))
	}
	if err := w.Close(); err != nil {
		tb.Fatal(err)
	}
	return file.Bytes()
}

func goldenPart(tb testing.TB, name string) []byte {
	data, err := os.ReadFile("testdata/parts/" + name)
	if err != nil {
		tb.Fatal(err)
	}
	return data
}

// readParts returns the class of each record and the warnings, or the error.
func readParts(t *testing.T, train any, files map[string][]byte) string {
	root := folder(t, files)
	spec := decodeSpec(t, map[string]any{"format": "images", "train": train, "size": 2})
	spec.Decoding.Cache = t.TempDir()
	m, seen, err := Inspect(t.Context(), spec, root)
	if err != nil {
		return err.Error()
	}

	var classes []string
	for _, class := range all(t, open(t, spec, root, m.Train, "")).Targets[0].I32 {
		classes = append(classes, m.Train.Fit.Classes[class])
	}
	return fmt.Sprint(classes, seen.Warnings)
}

func TestImagesInParts(t *testing.T) {
	type files = map[string][]byte
	one := func(entries string) files { return files{"p/1.tar": tarOf(t, entries)} }
	ab, web := tarOf(t, "a/1.png b/1.png"), tarOf(t, "1.png 1.cls=0 2.cls=1 2.png")
	two := func(a, b string) files { return files{"p/1.tar": tarOf(t, a), "p/2.tar": tarOf(t, b)} }
	keyed := two("train/1.png train/1.cls=0 train/2.png train/2.cls=1", "test/3.png test/3.cls=0")
	padded := func(size int) []byte { return slices.Concat(ab, make([]byte, size-len(ab))) }
	rows := goldenPart(t, "hub/data/train-00000-of-00003.parquet")
	for name, c := range map[string]struct {
		train any
		files files
		want  string
	}{
		"natural order":      {"p", files{"p/10.tar": tarOf(t, "c/1.png"), "p/2.tgz": packed(ab), "p/.cache/1.tar": nil, "p/logo.png": nil}, "[a b c]"},
		"zstd":               {"p", files{"p/1.tar.zst": zstdPacked(web), "p/2.tar.zstd": zstdPacked(web)}, "[0 1 0 1]"},
		"single zstd":        {"1.tar.zst", files{"1.tar.zst": zstdPacked(ab)}, "[a b]"},
		"pattern":            {"p/train-*", files{"p/train-0.tar": web, "p/train-1.tar": web, "p/test-0.tar": ab}, "[0 1 0 1]"},
		"under in archives":  {map[string]any{"path": "p", "under": "x"}, one("x/a/1.png x/b/1.png y/c/1.png"), "[a b]"},
		"under in folder":    {map[string]any{"path": "p", "under": "x"}, files{"p/x/1.tar": ab, "p/y/1.tar": web}, "[a b]"},
		"single WebDataset":  {"1.tar", files{"1.tar": web}, "[0 1]"},
		"labels apart":       {"p", one("v1.1.png v1.2.png v1.2.cls=\ufeff07\r\n v1.1.CLS=cat"), "[cat 7]"},
		"long extensions":    {"p", one("1.input.png 1.output.cls=4 2.input.png 2.cls=5"), "[4 5]"},
		"JSON":               {"p", one(`1.png 1.json={"label":"x"} 2.png 2.json=3.0 3.png 3.cls=y 3.json={"label":"z"}`), "[x 3 y]"},
		"JSON of Python":     {"p", one(`1.png 1.json={"label":"e\u0301","score":NaN} 2.png 2.cls=é 3.png 3.cls=a`), "[é é a]"},
		"metadata":           {"p", files{"p/0.tar": web, "p/0.parquet": nil, "p/0_stats.json": nil}, "[0 1]"},
		"JSON beside images": {"p", one("a/1.png a/1.json={} b/1.png"), "[a b]"},
		"keys with folders":  {"p", one("a/1.png a/1.cls=1 b/1.png b/1.cls=0"), "[1 0]"},
		"as in release 0.8":  {"p/1.tar", one("a/1.png a/1.cls=1 b/1.png b/1.cls=0"), "[a b]…add * to its path"},
		"loose images win":   {"p", files{"p/1.tar": web, "p/x/1.jpg": savedImage(t, "420.jpg"), "p/y/1.jpg": savedImage(t, "420.jpg")}, "[x y]…left out…1.tar"},
		"zip":                {"p", files{"p/1.tar": ab, "p/2.zip": nil}, "left out…p/2.zip"},
		"two splits":         {"p", files{"p/train-0.tar": ab, "p/test-0.tar": ab}, "read as one split"},
		"missing part":       {"p", files{"p/train-00000-of-00003.parquet": rows}, "[red blue red…only 1 of the 3 shards"},
		"no match":           {"p/x*", one("1.png"), "matches no tar archive"},
		"braces":             {"p/{0..1}.tar", one("1.png"), "use * instead"},
		"no labels":          {"p", one("1.png 1.txt=caption"), "has no .cls"},
		"missing label":      {"p", one("1.png 1.cls=0 2.png"), "p/1.tar: record 1: 2.png: the image has no class"},
		"list of labels":     {"p", one(`1.png 1.json={"label":[1,2]}`), "record 0…is [1 2]"},
		"mask":               {"p", one("1.png 1.mask.png 1.cls=0"), "the same WebDataset key (its name without the extension)"},
		"broken image":       {"p", files{"p/0.tar": web, "p/1.tar": tarOf(t, "1.png 1.cls=0 2.png=x 2.cls=1")}, "p/1.tar: record 1: 2.png: is not an image"},
		"cut in a file":      {"p", files{"p/0.tar": ab, "p/1.tar": ab[:1550]}, "p/1.tar: record 1: the archive is truncated at b/1.png"},
		"cut between files":  {"p", files{"p/0.tar": ab, "p/1.tar": ab[:1024]}, "p/1.tar: record 0: the tar archive is truncated"},
		"Git LFS":            {"p", files{"p/1.tar": []byte("version https://git-lfs")}, "p/1.tar: …Git LFS pointer…git lfs pull"},
		"LFS for Parquet":    {"p", files{"p/1.parquet": []byte("version https://git-lfs")}, "git lfs pull"},
		"web page":           {"p", files{"p/1.tar": []byte("<html>")}, "p/1.tar: is not a tar archive…<html>"},
		"zeroed header":      {"p", files{"p/1.tar": slices.Concat(ab[:1024], make([]byte, 1024), ab)}, "p/1.tar: record 0: the archive has more data"},
		"zero tail":          {"p", files{"p/1.tar": padded(50 << 10)}, "p/1.tar: record 1: the archive ends in 48128 zero bytes"},
		"padding":            {"p", files{"p/1.tar": padded(10 << 10), "p/2.tar": padded(64 << 10), "p/3.tgz": packed(padded(64 << 10))}, "[a b a b a b]"},
		"concatenated":       {"p", files{"p/1.tgz": slices.Concat(packed(ab), packed(ab))}, "p/1.tgz: record 1: the archive has more data"},
		"concatenated, 0.8":  {"1.tar", files{"1.tar": slices.Concat(ab, ab)}, "[a b]…record 1: the archive has more data"},
		"concatenated .cls":  {"1.tar", files{"1.tar": slices.Concat(web, web)}, "1.tar: record 1: the archive has more data"},
		"same top folder":    {"p/*", two("d/e/a/1.png", "d/e/b/1.png"), "[a b]"},
		"own top folders":    {"p", two("x/a/1.png x/b/1.png", "y/a/1.png"), "[a b a]…such as x/a"},
		"top folders stated": {map[string]any{"path": "p", "under": "."}, two("x/a/1.png x/b/1.png", "y/a/1.png"), "[x x y]"},
		"archive per class":  {"p", two("a/images/1.png", "b/images/1.png"), "[a b]"},
		"subclasses":         {"p", two("a/x/1.png a/y/1.png", "b/z/1.png"), "[a a b]…a/x are not read as classes"},
		"flat, per class":    {"p", two("1.png", "2.png"), "if each archive is one class"},
		"splits within":      {"p", two("d/train/a/1.png", "d/test/a/1.png"), "the folders d/train and d/test"},
		"splits in keys":     {"p", keyed, `the folders train and test…under: "train"`},
		"one of these":       {map[string]any{"path": "p", "under": "train"}, keyed, "[0 1]"},
		"both of these":      {map[string]any{"path": "p/*", "under": "."}, keyed, "[0 1 0]"},
		"splits above keys":  {"p", one("d/train/a/1.png d/train/a/1.cls=0 d/val/a/1.png d/val/a/1.cls=0"), "the folders d/train and d/val"},
		"splits and others":  {"p", one("train/1.png train/1.cls=0 train/2.png train/2.cls=1 test/1.png test/1.cls=0 x/1.png x/1.cls=0"), "the folders train and test"},
		"a train is a class": {"p", one("train/1.png train/1.cls=0 test/1.png test/1.cls=1 x/1.png x/1.cls=2"), "[0 1 2]"},
		"other JSON key":     {"p", two(`x/1.png x/1.json={"id":1}`, "y/1.png"), `[x y]…keys ["id"]…rename`},
		"cut Parquet":        {"p", files{"p/0.parquet": rows, "p/1.parquet": rows[:900]}, "p/1.parquet: is an incomplete"},
		"unlabeled Parquet":  {"p", files{"p/0.parquet": goldenPart(t, "hub/data/test-00000-of-00001.parquet")}, "p/0.parquet: record 0: the image has no class"},
	} {
		got := readParts(t, c.train, c.files)
		for want := range strings.SplitSeq(c.want, "…") {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
	}
}

func TestWarningOfTopFoldersNamesItsSplit(t *testing.T) {
	root := folder(t, map[string][]byte{"1.tar": tarOf(t, "a/1.png b/1.png"), "p/1.tar": tarOf(t, "x/a/1.png x/b/1.png"), "p/2.tar": tarOf(t, "y/a/1.png")})
	for _, train := range []string{"1.tar", "p"} {
		spec := decodeSpec(t, map[string]any{"format": "images", "train": train, "test": "p", "size": 2})
		_, seen, err := Inspect(t.Context(), spec, root)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(seen.Warnings); !strings.Contains(got, "data.test.under") || strings.Contains(got, "data.train.under") != (train == "p") {
			t.Errorf("training on %s: %s", train, got)
		}
	}
}

func TestLayoutsOfPartsGiveTheSameShards(t *testing.T) {
	section := map[string]any{"format": "images", "train": "json/train-*", "size": 4, "test": map[string]any{"fraction": 0.25}}
	_, want, wantTest := build(t, section, "testdata/parts")
	_, got, gotTest := build(t, with(section, map[string]any{"train": "hub/data/train-*.parquet"}), "testdata/parts")
	if diff := cmp.Diff(slices.Concat(want.Shards, wantTest.Shards), slices.Concat(got.Shards, gotTest.Shards)); diff != "" || got.Records != 18 {
		t.Errorf("%d records; %s", got.Records, diff)
	}
}

func TestTruncatedPartsAreNamed(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, whole := range map[string][]byte{"p/1.tar": tarOf(t, "1.png 1.cls=0 2.png 2.cls=1"), "p/1.tar.gz": goldenPart(t, "cls/train-000000.tar.gz")} {
		for range 40 {
			size := random.IntN(len(whole))
			if got := readParts(t, "p", map[string][]byte{name: whole[:size]}); !strings.HasPrefix(got, name+": ") {
				t.Errorf("%d bytes of %s: %s", size, name, got)
			}
		}
	}
}

func FuzzImageParts(f *testing.F) {
	f.Add(tarOf(f, `1.png 1.cls=0 2.png 2.json={"label":1}`))
	f.Add(goldenPart(f, "hub/data/train-00000-of-00003.parquet"))
	f.Fuzz(func(t *testing.T, part []byte) {
		fuzzRead(t, map[string]any{"format": "images", "train": "*.tar", "size": 2}, map[string][]byte{"1.tar": part})
	})
}
