package dataset

import (
	"context"
	"errors"
	"fmt"
	"image/color"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// countDecoded returns a context that counts the images that are decoded.
func countDecoded(t *testing.T) (context.Context, *int) {
	n := new(int)
	return progress.With(t.Context(), func(doing string, _, _ int64) {
		if strings.HasPrefix(doing, "decoding") {
			*n++
		}
	}), n
}

// inspectCached checks that a cache changes neither manifests nor summary, and returns the number
// of images that were decoded with it.
func inspectCached(t *testing.T, section map[string]any, root, cache string) int {
	t.Helper()
	spec := decodeSpec(t, section)
	want, wantSeen, err := Inspect(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}
	spec.Decoding = Decoding{Cache: cache, Threads: 3}
	ctx, decoded := countDecoded(t)
	got, seen, err := Inspect(ctx, spec, root)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got) + cmp.Diff(wantSeen, seen, cmpopts.IgnoreUnexported(Part{})); diff != "" {
		t.Errorf("(-without cache +with cache):\n%s", diff)
	}
	return *decoded
}

func TestImagesAreDecodedOnce(t *testing.T) {
	for _, path := range []string{".", "all.tar"} {
		section, cache := numberedSection(path, 0.5), t.TempDir()
		section["test"] = map[string]any{"fraction": 0.25}
		if n := inspectCached(t, section, numberedImages(t), cache); n != 40 {
			t.Errorf("%s: the first job decodes %d images, want 40", path, n)
		}
		root := numberedImages(t) // a copy of the files
		if n := inspectCached(t, section, root, cache); n != 0 {
			t.Errorf("%s: the second job decodes %d images", path, n)
		}
		spec := decodeSpec(t, section)
		all, err := BuildAll(t.Context(), spec, root)
		if err != nil {
			t.Fatal(err)
		}
		spec.Decoding.Cache = cache
		ctx, decoded := countDecoded(t)
		for _, m := range []*shard.Manifest{all.Train, all.Test} {
			set, err := Open(ctx, spec, root, m, t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			if *decoded != 0 {
				t.Errorf("%s: a worker decodes %d images", path, *decoded)
			}
			set.Close()
		}
	}
}

// Only the two broken images are decoded again.
func TestOtherSplitsOfImagesDecodeNothing(t *testing.T) {
	root, cache := numberedImages(t), t.TempDir()
	inspectCached(t, numberedSection(".", 0.5), root, cache)
	for _, changes := range []map[string]any{
		{"normalise": true},
		{"test": map[string]any{"folds": 3, "fold": 1}},
		{"test": map[string]any{"folds": 3, "fold": 2}, "validation": map[string]any{"fraction": 0.2}},
	} {
		if n := inspectCached(t, with(numberedSection(".", 0.5), changes), root, cache); n != 2 {
			t.Errorf("%v: decoded %d images", changes, n)
		}
	}
}

// Both jobs have the same training and test images, under each other's names.
func TestImagesOfSwappedFoldersAreNotConfused(t *testing.T) {
	cache := t.TempDir()
	for _, names := range [][2]string{{"a", "b"}, {"b", "a"}} {
		files := map[string][]byte{}
		for i := range 4 {
			files[fmt.Sprintf("%s/%d/x.png", names[i/2], i%2)] = pngOf(t, 2, 2, plain(color.NRGBA{uint8(50 * i), 0, 0, 255}))
		}
		inspectCached(t, map[string]any{"format": "images", "train": names[0], "test": names[1], "size": 1}, folder(t, files), cache)
	}
}

// damage returns a function that changes the files of a cache whose names have a suffix.
func damage(suffix string, change func([]byte) []byte) func(map[string]any, string, string) error {
	return func(_ map[string]any, _, cache string) error {
		files, _ := filepath.Glob(filepath.Join(cache, "*"+suffix))
		for _, file := range files {
			b, err := os.ReadFile(file)
			if err := errors.Join(err, os.WriteFile(file, change(b), 0o600)); err != nil {
				return err
			}
		}
		return nil
	}
}

func flip(b []byte) []byte { b[2] ^= 1; return b }

// Cached pixels are verified when they are used: by the same job, or by one with another split.
func TestDamagedImagesAreDecodedAgain(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{"flipped": flip, "short": func(b []byte) []byte { return b[1:] }} {
		t.Run(name, func(t *testing.T) {
			section, root, cache := numberedSection(".", 0.1), numberedImages(t), t.TempDir()
			spec := decodeSpec(t, section)
			built, err := BuildAll(t.Context(), spec, root)
			if err != nil {
				t.Fatal(err)
			}
			want := all(t, open(t, spec, root, built.Train, ""))

			inspectCached(t, section, root, cache)
			if err := damage(".shard", change)(section, root, cache); err != nil {
				t.Fatal(err)
			}
			for _, wantDecoded := range []bool{true, false} {
				ctx, decoded := countDecoded(t)
				set, err := Open(ctx, spec, root, built.Train, cache)
				if err != nil {
					t.Fatal(err)
				}
				if diff := cmp.Diff(want, all(t, set)); diff != "" || (*decoded > 0) != wantDecoded {
					t.Errorf("decoded %d images, want any: %v (-want +got):\n%s", *decoded, wantDecoded, diff)
				}
				set.Close()
			}

			if err := damage(".shard", change)(section, root, cache); err != nil {
				t.Fatal(err)
			}
			section["test"] = map[string]any{"fraction": 0.25}
			if n := inspectCached(t, section, root, cache); n != 40 {
				t.Errorf("another split decodes %d images, want 40", n)
			}
		})
	}
}

func TestDataCacheMisses(t *testing.T) {
	option := func(name string, value any) func(map[string]any, string, string) error {
		return func(section map[string]any, _, _ string) error { section[name] = value; return nil }
	}
	for name, change := range tier.SampleKeys(t, tier.CI, 4, map[string]func(section map[string]any, root, cache string) error{
		"size": option("size", 2), "grey": option("grey", true), "stretch": option("stretch", true), "background": option("background", "black"),
		"interpolation": option("interpolation", "bicubic"), "crop_pct": option("crop_pct", 0.5), "decoder": option("decoder", 1),
		"damaged entry": damage(".entry", flip),
		"empty entry":   damage(".entry", func([]byte) []byte { return nil }),
		"other content": func(_ map[string]any, root, _ string) error {
			return os.WriteFile(filepath.Join(root, "all/0/00.png"), pngOf(t, 2, 2, plain(color.NRGBA{99, 0, 0, 255})), 0o600)
		},
		"other class": func(_ map[string]any, root, _ string) error {
			return os.Rename(filepath.Join(root, "all/0/19.png"), filepath.Join(root, "all/1/19.png"))
		},
	}) {
		t.Run(name, func(t *testing.T) {
			section, root, cache := numberedSection(".", 0.1), numberedImages(t), t.TempDir()
			inspectCached(t, section, root, cache)
			if err := change(section, root, cache); err != nil {
				t.Fatal(err)
			}
			if first, second := inspectCached(t, section, root, cache), inspectCached(t, section, root, cache); first != 40 || second != 0 {
				t.Errorf("decoded %d and then %d images, want 40 and 0", first, second)
			}
		})
	}
}

func TestDataCacheThatCannotBeWritten(t *testing.T) {
	root := numberedImages(t)
	if n := inspectCached(t, numberedSection(".", 0.1), root, filepath.Join(root, "all.tar", "cache")); n != 40 {
		t.Errorf("decoded %d images, want 40", n)
	}
}

// A large dataset spends minutes in each stage, even if it is cached, and an error names the last one reported.
func TestReuseReportsItsStages(t *testing.T) {
	section, root, cache := numberedSection("all.tar", 0.5), numberedImages(t), t.TempDir()
	inspectCached(t, section, root, cache)
	spec := decodeSpec(t, section)
	spec.Decoding.Cache = cache
	var mu sync.Mutex
	var got []string
	ctx := progress.With(t.Context(), func(doing string, _, _ int64) {
		mu.Lock()
		defer mu.Unlock()
		if doing != "" && !slices.Contains(got, doing) {
			got = append(got, doing)
		}
	})
	_, _, err := Inspect(ctx, spec, root)
	if want := []string{"listing the files of all.tar", "hashing the data files"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("error %v, stages %q; want %q", err, got, want)
	}
}

func TestDataCacheKeepsNoRefusedSplit(t *testing.T) {
	spec, root := decodeSpec(t, numberedSection(".", 0.01)), numberedImages(t)
	spec.Decoding.Cache = t.TempDir()
	for range 2 {
		if _, err := BuildAll(t.Context(), spec, root); err == nil || !strings.Contains(err.Error(), "2 of 40 images cannot be read") {
			t.Errorf("got %v, want an error about broken images", err)
		}
	}
	left, _ := os.ReadDir(spec.Decoding.Cache)
	if left = slices.DeleteFunc(left, func(e os.DirEntry) bool { return strings.HasSuffix(e.Name(), ".index") }); len(left) > 0 {
		t.Errorf("the cache has %v", left)
	}
}

// A file that changes between hashing and decoding must not be cached under its old checksum.
func TestImageChangesWhileDecoding(t *testing.T) {
	section, root, cache := numberedSection(".", 0.1), numberedImages(t), t.TempDir()
	spec := decodeSpec(t, section)
	spec.Decoding = Decoding{Cache: cache, Threads: 1}
	ctx := progress.With(t.Context(), func(doing string, done, _ int64) {
		if strings.HasPrefix(doing, "decoding") && done == 1 {
			if err := os.WriteFile(filepath.Join(root, "all/1/39.png"), pngOf(t, 2, 2, plain(color.NRGBA{99, 0, 0, 255})), 0o600); err != nil {
				t.Error(err)
			}
		}
	})
	if _, err := BuildAll(ctx, spec, root); err != nil {
		t.Fatal(err)
	}
	inspectCached(t, section, numberedImages(t), cache)
}

// streamedImages returns the records of a split as text, and the number of images that were decoded.
func streamedImages(t *testing.T, spec Spec, root string, m *shard.Manifest) (records []string, decoded int) {
	t.Helper()
	s, err := StreamSplit(spec, root, m)
	if err != nil {
		t.Fatal(err)
	}
	ctx, n := countDecoded(t)
	if err := s.Each(ctx, func(r *Record) error {
		if r.Err != nil {
			records = append(records, r.Err.Error())
		} else {
			records = append(records, fmt.Sprint(r.Number, r.File, core.DataOf(r).Planes))
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return records, *n
}

func TestStreamsUseTheDataCache(t *testing.T) {
	for _, name := range []string{"intact", "damaged", "with broken images"} {
		spec, root := decodeSpec(t, numberedSection(".", 0.1)), numberedImages(t)
		m, _, err := Build(t.Context(), spec, root)
		if err != nil {
			t.Fatal(err)
		}
		m = withoutBroken(t, spec, root, m)
		cleaned := root
		if name == "with broken images" {
			root = numberedImages(t) // has the same manifest
		}
		want, _ := streamedImages(t, spec, root, m)
		spec.Decoding.Cache = t.TempDir()
		set, err := Open(t.Context(), spec, cleaned, m, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		set.Close()
		if root != cleaned {
			if m, _, err = Build(t.Context(), spec, root); err != nil {
				t.Fatal(err)
			}
		}
		if pixels, _ := filepath.Glob(filepath.Join(spec.Decoding.Cache, "*.shard")); name == "damaged" {
			b, _ := os.ReadFile(pixels[0])
			b[len(b)-1] ^= 1
			if err := os.WriteFile(pixels[0], b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		got, decoded := streamedImages(t, spec, root, m)
		if diff := cmp.Diff(want, got); diff != "" || (decoded == 0) != (name == "intact") {
			t.Errorf("%s: decoded %d images (-without cache +with cache):\n%s", name, decoded, diff)
		}
	}
}

// withoutBroken removes the images that cannot be decoded, and returns the new manifest.
func withoutBroken(t *testing.T, spec Spec, root string, m *shard.Manifest) *shard.Manifest {
	t.Helper()
	s, err := StreamSplit(spec, root, m)
	if err == nil {
		err = s.Each(t.Context(), func(r *Record) error {
			if r.Err != nil {
				return os.Remove(filepath.Join(root, r.File))
			}
			return nil
		})
	}
	if err == nil {
		m, _, err = Build(t.Context(), spec, root)
	}
	if err != nil {
		t.Fatal(err)
	}
	return m
}
