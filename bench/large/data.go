//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// source generates a dataset for the benchmark. Photos and ratings are synthetic, because speed depends only on their
// size and not on their content. Texts are real, and are cut to a fixed length.
type source struct {
	name string // name is the prefix of the dataset's directory name, which also includes the record counts.
	file string // file is the data path that the job file refers to.
	// write writes the given numbers of training and test records to trainPath and testPath.
	write func(ctx context.Context, trainPath, testPath string, train, test int) error
}

// isText reports whether networks read the data as tokens.
func (s source) isText() bool {
	return slices.Contains([]string{"text.txt", "intents.csv", "chats.jsonl"}, s.file)
}

// workDir returns the directory for datasets and temporary files. It is in the user's cache directory, because /tmp may
// be in memory.
func workDir() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "lockstep-bench")
	return dir, os.MkdirAll(dir, 0o755)
}

func tempDir() (string, error) {
	dir, err := workDir()
	if err != nil {
		return "", err
	}
	return os.MkdirTemp(dir, "tmp-")
}

// prepare generates the dataset unless it already exists, and returns its directory. The test data is in the
// subdirectory test.
func (s source) prepare(ctx context.Context, train, test int) (string, error) {
	temp, err := tempDir()
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(temp)
	dir := filepath.Join(filepath.Dir(temp), fmt.Sprintf("%s-%d-%d", s.name, train, test))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.Mkdir(filepath.Join(temp, "test"), 0o755); err != nil {
		return "", err
	}
	if err := s.write(ctx, filepath.Join(temp, s.file), filepath.Join(temp, "test", s.file), train, test); err != nil {
		return "", fmt.Errorf("write the data (run this in the root of the repository): %w", err)
	}
	return dir, atomicfile.Rename(temp, dir)
}

// photoSource makes JPEG files of 500 x 375 pixels in ten classes.
func photoSource() source {
	return source{"photos", "photos", func(_ context.Context, trainPath, testPath string, train, test int) error {
		return errors.Join(linkPhotos(trainPath, 0, train), linkPhotos(testPath, 1_000_000, test))
	}}
}

// linkPhotos fills dir with hard links to a pool of photos that all jobs share. It generates the photos that the pool
// does not have yet.
func linkPhotos(dir string, first, count int) error {
	work, err := workDir()
	if err != nil {
		return err
	}
	for i := first; i < first+count; i++ {
		name := fmt.Sprint(i, ".jpg")
		shared, class := filepath.Join(work, "jpeg", name), filepath.Join(dir, fmt.Sprint("class", i%10))
		if err := errors.Join(os.MkdirAll(filepath.Dir(shared), 0o755), os.MkdirAll(class, 0o755)); err != nil {
			return err
		}
		if os.Link(shared, filepath.Join(class, name)) == nil {
			continue
		}
		if err := writePhoto(filepath.Join(class, name), i); err != nil {
			return err
		}
		if err := os.Link(filepath.Join(class, name), shared); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
	}
	return nil
}

func writePhoto(path string, i int) error {
	random := rand.New(rand.NewPCG(1, uint64(i)))
	photo := image.NewRGBA(image.Rect(0, 0, 500, 375))
	for y := range 375 {
		for x := range 500 {
			noise := random.IntN(32)
			photo.SetRGBA(x, y, color.RGBA{uint8(x*(i%10+1)/4 + noise), uint8(y*(i%161)/64 + noise), uint8(x + y + i), 255})
		}
	}
	var file bytes.Buffer
	if err := jpeg.Encode(&file, photo, nil); err != nil {
		return err
	}
	return os.WriteFile(path, file.Bytes(), 0o644)
}

// ratingSource generates random ratings, with up to 200,000 users and up to 200,000 items.
func ratingSource() source {
	return source{"ratings", "ratings.csv", func(_ context.Context, trainPath, testPath string, train, test int) error {
		random, ids := rand.New(rand.NewPCG(1, 2)), min(train, 200_000)
		write := func(path string, records int) error {
			table := []byte("user,item,rating\n")
			for i, item := range random.Perm(records) {
				table = fmt.Appendf(table, "%d,%d,%d\n", i%ids, item%ids, 1+random.IntN(5))
			}
			return os.WriteFile(path, table, 0o644)
		}
		return errors.Join(write(trainPath, train), write(testPath, test))
	}}
}

// cycle returns the first n elements of the endless repetition of s.
func cycle[T any](s []T, n int) []T { return slices.Repeat(s, n/len(s)+1)[:n] }
