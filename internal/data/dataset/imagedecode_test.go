package dataset

import (
	"context"
	"errors"
	"fmt"
	"image/color"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// numberedImages returns a root with 40 images as the folder "all", as "all.tar", and as "cut.tar",
// which ends within the ninth. Image i has the red value i. Images 5 and 7 are broken.
func numberedImages(t *testing.T) string {
	files := map[string][]byte{"all/0/08.txt": []byte("a note")}
	for i := range 40 {
		side := 2 + i%3*30 // so that decoders finish out of order
		files[fmt.Sprintf("all/%d/%02d.png", i/20, i)] = pngOf(t, side, side, plain(color.NRGBA{uint8(i), 0, 0, 255}))
	}
	files["all/0/05.png"], files["all/0/07.png"] = []byte("broken"), []byte("broken")
	tarred := archive(t, files)
	files["all.tar"], files["cut.tar"] = tarred, tarred[:strings.Index(string(tarred), "all/0/08.png")+520]
	return folder(t, files)
}

func numberedSection(path string, broken float64) map[string]any {
	return map[string]any{"format": "images", "train": map[string]any{"path": path, "under": "all"}, "size": 1, "scale": "none", "broken": broken}
}

func TestImagesDoNotDependOnCores(t *testing.T) {
	root := numberedImages(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	var want []float32
	for i := range 40 {
		if i != 5 && i != 7 {
			want = append(want, float32(i), 0, 0)
		}
	}
	skipped := []Skipped{{Reason: images.SkipBroken, File: "all/0/05.png", Count: 2}, {Reason: "not in an image format", File: "all/0/08.txt", Count: 1}}
	for _, cores := range []int{1, 2, 8} {
		runtime.GOMAXPROCS(cores)
		for _, path := range []string{".", "all.tar"} {
			spec := decodeSpec(t, numberedSection(path, 0.1))
			m, seen, err := Inspect(t.Context(), spec, root)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, all(t, open(t, spec, root, m.Train, "")).Inputs[0].F32) + cmp.Diff(skipped, seen.Train.Skipped); diff != "" {
				t.Errorf("%s on %d cores (-want +got):\n%s", path, cores, diff)
			}
			if _, err := BuildAll(t.Context(), decodeSpec(t, numberedSection(path, 0)), root); err == nil || !strings.Contains(err.Error(), "05.png") {
				t.Errorf("%s on %d cores: got %v, want the first broken image", path, cores, err)
			}
		}
	}
}

// The images that were read ahead are delivered before the error of a truncated archive.
func TestImagesPrecedeTheErrorOfAnArchive(t *testing.T) {
	root := numberedImages(t)
	_, m, _ := build(t, numberedSection("all.tar", 0.1), root)
	stream, err := StreamSplit(decodeSpec(t, numberedSection("cut.tar", 0.1)), root, m)
	if err != nil {
		t.Fatal(err)
	}
	records := 0
	if err := stream.Each(t.Context(), func(*Record) error { records++; return nil }); err == nil || records != 9 {
		t.Errorf("got %d records and the error %v, want 9 and an error", records, err)
	}
}

func TestImagesReportProgressUntilCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var got []int64
	ctx = progress.With(ctx, func(doing string, done, total int64) {
		if strings.HasPrefix(doing, "decoding") {
			if got = append(got, done, total); done == 3 {
				cancel()
			}
		}
	})
	_, err := BuildAll(ctx, decodeSpec(t, numberedSection(".", 0.1)), numberedImages(t))
	if diff := cmp.Diff([]int64{1, 40, 2, 40, 3, 40}, got); diff != "" || !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, reports (-want +got):\n%s", err, diff)
	}
}

// Images are sorted by class, so a window must cover them all, however large they are.
func TestImagesAreShuffledTogether(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	files := map[string][]byte{}
	for i := range 260 {
		files[fmt.Sprintf("all/%d/%03d.png", i/130, i)] = pngOf(t, 1, 1, plain(color.NRGBA{uint8(i), 0, 0, 255}))
	}
	section, root := numberedSection(".", 0), folder(t, files)
	section["size"], section["grey"] = 512, true
	spec := decodeSpec(t, section)
	spec.Decoding.Cache = t.TempDir()
	m, _, err := Build(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}
	if ordinary := shard.WindowFor(m.RecordBytes()); ordinary >= m.Records || m.Window != m.Records {
		t.Errorf("window of %d for %d images; other formats have %d", m.Window, m.Records, ordinary)
	}
	m.Shards[0].SHA256 = strings.Repeat("0", 64)
	if _, err := Open(t.Context(), spec, root, m, ""); err == nil || !strings.Contains(err.Error(), "differs from what was submitted") {
		t.Errorf("got %v, want Open to verify the shards", err)
	}
}
