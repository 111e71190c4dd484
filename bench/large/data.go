//go:build linux

package main

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// writeData writes the input files of all jobs to a directory of this user, unless they are
// there, and returns it. Speed depends on the sizes of photos and ratings, not on their content,
// so they are generated. The texts are real, because their lengths matter.
func writeData() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "lockstep-bench")
	done := filepath.Join(dir, "complete")
	if _, err := os.Stat(done); err == nil {
		return dir, nil
	}
	documents, _ := filepath.Glob("docs/*.md")
	err = errors.Join(
		writePhotos(filepath.Join(dir, "photos")),
		writeRatings(filepath.Join(dir, "ratings.csv")),
		concatenate(filepath.Join(dir, "intents.csv"), "examples/intents-small/data/train.csv"),
		concatenate(filepath.Join(dir, "text.txt"), documents...),
	)
	if err != nil {
		return "", fmt.Errorf("write the data (run this in the root of the repository): %w", err)
	}
	return dir, os.WriteFile(done, nil, 0o644)
}

// writePhotos writes 160 JPEG files of 500 x 375 pixels in ten classes.
func writePhotos(dir string) error {
	random := rand.New(rand.NewPCG(1, 1))
	photo := image.NewRGBA(image.Rect(0, 0, 500, 375))
	for i := range 160 {
		for y := range 375 {
			for x := range 500 {
				noise := random.IntN(32)
				photo.SetRGBA(x, y, color.RGBA{uint8(x*(i%10+1)/4 + noise), uint8(y*i/64 + noise), uint8(x + y + i), 255})
			}
		}
		var file bytes.Buffer
		class := filepath.Join(dir, fmt.Sprint("class", i%10))
		if err := errors.Join(os.MkdirAll(class, 0o755), jpeg.Encode(&file, photo, nil)); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(class, fmt.Sprint(i, ".jpg")), file.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// writeRatings writes 600,000 ratings of 200,000 users for 200,000 items.
func writeRatings(path string) error {
	random := rand.New(rand.NewPCG(1, 2))
	table := []byte("user,item,rating\n")
	for i, item := range random.Perm(600_000) {
		table = fmt.Appendf(table, "%d,%d,%d\n", i%200_000, item%200_000, 1+random.IntN(5))
	}
	return os.WriteFile(path, table, 0o644)
}

func concatenate(path string, parts ...string) error {
	var all []byte
	for _, part := range parts {
		text, err := os.ReadFile(part)
		if err != nil {
			return err
		}
		all = append(all, text...)
	}
	return os.WriteFile(path, all, 0o644)
}
