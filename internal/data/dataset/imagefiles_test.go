package dataset

import (
	"fmt"
	"image/color"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// savedImage returns a file that another program saved.
func savedImage(tb testing.TB, name string) []byte {
	tb.Helper()
	data, err := os.ReadFile(filepath.Join("..", "..", "format", "imagefile", "testdata", "saved", name))
	if err != nil {
		tb.Fatal(err)
	}
	return data
}

// Pictures are told by their content. What programs keep for themselves is no data.
func TestWhichFilesArePictures(t *testing.T) {
	red := pngOf(t, 4, 4, plain(color.NRGBA{200, 10, 20, 255}))
	files := map[string][]byte{
		"cat/1.webp":                     savedImage(t, "lossy.webp"),
		"cat/2.JFIF":                     savedImage(t, "420.jpg"),
		"cat/misnamed.jpg":               savedImage(t, "palette.gif"),
		"dog/no-ending":                  savedImage(t, "rgb.bmp"),
		"dog/deeper/5.tiff":              savedImage(t, "lzw.tif"),
		"dog/notes.txt":                  []byte("a note"),
		"dog/short":                      []byte("BM"),
		"loose.png":                      red,
		".DS_Store":                      []byte("x"),
		"cat/.DS_Store":                  []byte("x"),
		"cat/Thumbs.db":                  []byte("x"),
		"cat/._1.png":                    []byte("x"),
		".ipynb_checkpoints/1.png":       red,
		"dog/.ipynb_checkpoints/1.png":   red,
		"__MACOSX/cat/1.png":             red,
		"cat/@eaDir/1.jpg/thumbnail.jpg": red,
		".git/objects/1.png":             red,
	}
	root := folder(t, files)
	if err := os.WriteFile(filepath.Join(root, "p.tar"), archive(t, files), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{".", "p.tar"} {
		spec, m, _ := build(t, map[string]any{"format": "images", "train": path, "size": 4}, root)
		b := all(t, open(t, spec, root, m, ""))
		if !slices.Equal(m.Fit.Classes, []string{"cat", "dog"}) || !slices.Equal(b.Targets[0].I32, []int32{0, 0, 0, 1, 1}) {
			t.Errorf("%s: classes %v of %v", path, b.Targets[0].I32, m.Fit.Classes)
		}
	}
}

// What is left out is told, and what may be meant gets a warning.
func TestSummaryOfPictures(t *testing.T) {
	good := savedImage(t, "420.jpg")
	files := map[string][]byte{"a/1.jpg": savedImage(t, "turned6.jpg"), "a/2.png": savedImage(t, "clear.png"), "a/3.jpg": good[:100], "b/4.jpg": good,
		"b/5.jpg": pngOf(t, 3, 40, plain(color.White)), "b/notes.txt": []byte("a note"), "b/labels.csv": []byte("a,b"), "loose.jpg": good, ".git/x": nil, "a/.DS_Store": nil}
	_, seen, err := Inspect(t.Context(), decodeSpec(t, map[string]any{"format": "images", "train": ".", "size": 4, "broken": 0.5}), folder(t, files))
	if err != nil {
		t.Fatal(err)
	}
	want := []Skipped{{Reason: "hidden", Count: 2, File: ".git"}, {Reason: "broken", Count: 1, File: "a/3.jpg"},
		{Reason: "not in an image format", Count: 2, File: "b/labels.csv"}, {Reason: images.SkipOutsideClass, Count: 1, File: "loose.jpg"}}
	if diff := cmp.Diff(want, seen.Train.Skipped); diff != "" {
		t.Errorf("skipped (-want +got):\n%s", diff)
	}
	if got, want := seen.Train.Pictures.String(), "images are 14 to 40 pixels high and 3 to 21 wide; 1 rotated by their EXIF orientation; 1 with transparent parts"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	for i, want := range []string{"data.train: .: some images are left out: 1 broken: a/3.jpg; replace them",
		"data.train: .: some images are left out: 1 in no folder of a class: loose.jpg; move them into a class folder"} {
		if got := seen.Warnings[i].String(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// Few images are of all classes, and what is skipped in one set is what another takes.
func TestTakeIsOfAllClasses(t *testing.T) {
	source := rand.New(rand.NewPCG(3, 4))
	for range 100 {
		var classes []string
		sizes := make([]int, 1+source.IntN(5))
		for c := range sizes {
			sizes[c] = 1 + source.IntN(40)
			classes = append(classes, slices.Repeat([]string{fmt.Sprint(c)}, sizes[c])...)
		}
		n := len(classes)
		take := len(sizes) + source.IntN(n-len(sizes)+1)
		first, rest := partition.SampleStratified(classes, 0, int64(take)), partition.SampleStratified(classes, int64(take), 0)
		counts := make([]int, len(sizes))
		for i := range classes {
			if first[i] == rest[i] {
				t.Fatalf("take %d and skip %d of %v: record %d is in both or in none", take, take, sizes, i)
			}
			if first[i] {
				counts[classes[i][0]-'0']++
			}
		}
		for c, size := range sizes {
			share := float64(size*take) / float64(n)
			if counts[c] < 1 || float64(counts[c]) < share-float64(len(sizes)) || float64(counts[c]) > share+float64(len(sizes)) {
				t.Errorf("take %d of classes of %v records has %v", take, sizes, counts)
			}
		}
	}
}

// A set that is divided has each image once, and each class in every part that is large enough.
func TestDividedPictures(t *testing.T) {
	files := map[string][]byte{}
	for i := range 60 {
		name := fmt.Sprintf("%s/%02d.png", []string{"cat", "dog", "emu"}[min(i/28, 2)], i)
		files[name] = pngOf(t, 1, 1, plain(color.NRGBA{uint8(i), 0, 0, 255}))
	}
	root := folder(t, files)
	spec, train, test := build(t, map[string]any{"format": "images", "train": map[string]any{"path": ".", "take": 40},
		"test": map[string]any{"fraction": 0.25, "stratify": true}, "size": 1, "scale": "none"}, root)
	_, others, _ := build(t, map[string]any{"format": "images", "train": map[string]any{"path": ".", "skip": 40}, "size": 1, "scale": "none"}, root)
	var seen []int
	for _, m := range []*shard.Manifest{train, test, others} {
		s := spec
		if m == others {
			s.Train.Skip, s.Train.Take, s.Test = 40, 0, Files{}
		}
		b := all(t, open(t, s, root, m, ""))
		for i := range b.Targets[0].I32 {
			seen = append(seen, int(b.Inputs[0].F32[3*i]))
		}
		if classes := slices.Compact(slices.Clone(b.Targets[0].I32)); !slices.Equal(classes, []int32{0, 1, 2}) {
			t.Errorf("%s of %d records has the classes %v", m.Split, m.Records, classes)
		}
	}
	slices.Sort(seen)
	if train.Records+test.Records != 40 || test.Records < 9 || test.Records > 12 || others.Records != 20 || len(slices.Compact(seen)) != 60 {
		t.Errorf("%d + %d + %d records, images %v", train.Records, test.Records, others.Records, seen)
	}
}

func TestBrokenPictures(t *testing.T) {
	good := savedImage(t, "420.jpg")
	heic := []byte("\x00\x00\x00\x18ftypheic\x00\x00\x00\x00mif1heic")
	root := folder(t, map[string][]byte{"a/1.jpg": good, "a/2.jpg": good[:len(good)/2], "a/3.jpg": good, "b/4.jpg": good, "b/5.heic": heic,
		"b/6.jpg": heic, "b/7.jpg": good, "b/8.jpg": good})
	section := func(broken float64) map[string]any {
		return map[string]any{"format": "images", "train": ".", "size": 4, "broken": broken}
	}
	for broken, want := range map[float64]string{
		0:   "a/2.jpg: is a truncated JPEG file; copy it again; 2 of 8 images are not in a format that lockstep reads; to skip unreadable images, set the largest fraction that may be skipped, as in `--set data.broken=0.01`",
		0.3: "a/2.jpg: is a truncated JPEG file; copy it again; 3 of 8 images cannot be read, which exceeds the fraction of 0.3 that data.broken allows",
	} {
		if _, _, err := Build(t.Context(), decodeSpec(t, section(broken)), root); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("broken: %v: %v, want %s", broken, err, want)
		}
	}
	spec, m, _ := build(t, section(0.4), root)
	if b := all(t, open(t, spec, root, m, "")); !slices.Equal(b.Targets[0].I32, []int32{0, 0, 1, 1, 1}) {
		t.Errorf("classes %v", b.Targets[0].I32)
	}
}

// The manifest was made by the first release. Its images are still read as they were then:
// as stored, transparent ones on black, and those of hidden folders too.
func TestReleasedManifestOfPictures(t *testing.T) {
	root := folder(t, map[string][]byte{"p/.hidden/rgb.png": savedImage(t, "rgb.png"), "p/a/lossy.webp": savedImage(t, "lossy.webp"),
		"p/a/turned6.jpg": savedImage(t, "turned6.jpg"), "p/a/clear.png": savedImage(t, "clear.png"), "p/a/420.jpg": savedImage(t, "420.jpg"),
		"p/b/palette-clear.png": savedImage(t, "palette-clear.png"), "p/b/cmyk.jpg": savedImage(t, "cmyk.jpg"),
		"p/b/grey.png": savedImage(t, "grey.png"), "p/b/deep.png": savedImage(t, "deep.png")})
	released, err := os.ReadFile("testdata/pictures-released.json")
	if err != nil {
		t.Fatal(err)
	}
	m, err := shard.Decode(released)
	if err != nil {
		t.Fatal(err)
	}
	section := map[string]any{"format": "images", "train": "p", "size": 8}
	all(t, open(t, decodeSpec(t, section), root, m, "")) // compares the checksums

	_, again, _ := build(t, with(section, map[string]any{"decoder": 1}), root)
	if diff := cmp.Diff(m.Shards, again.Shards); diff != "" || !m.Fit.Same(again.Fit) {
		t.Errorf("decoder: 1 reads other images than the first release: %s", diff)
	}
	if _, now, _ := build(t, section, root); now.Fit.Same(m.Fit) || now.Records != 8 || len(now.Fit.Classes) != 2 {
		t.Errorf("%d images of %v", now.Records, now.Fit.Classes)
	}
}

// New images are read by the rules that those of the training were read by: a model of the
// first release sees them as they are stored.
func TestNewPicturesAreReadAsThoseOfTheTraining(t *testing.T) {
	root := folder(t, map[string][]byte{"new/turned6.jpg": savedImage(t, "turned6.jpg"), "new/lossy.webp": savedImage(t, "lossy.webp")})
	spec := decodeSpec(t, map[string]any{"format": "images", "train": "gone", "size": []any{21, 14}})
	given, err := spec.Given(nil)
	if err != nil {
		t.Fatal(err)
	}
	released := *given
	released.Fit.Decoder = 0
	sum := map[*shard.Manifest]string{}
	for _, m := range []*shard.Manifest{given, &released} {
		set, err := openRecords(t.Context(), spec, filepath.Join(root, "new"), m)
		if err != nil {
			t.Fatal(err)
		}
		sum[m] = set.Manifest().Shards[0].SHA256
		if err := set.Close(); err != nil || set.Manifest().Records != 2 {
			t.Errorf("%d images, %v", set.Manifest().Records, err)
		}
	}
	if sum[given] == sum[&released] {
		t.Error("the orientation changes nothing")
	}
}
