//go:build linux

package main

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"image"
	"image/jpeg"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
)

const (
	classes       = 100
	photoBytes    = 100_000 // approximate size of one JPEG
	photosPerPart = 1000
	tinySide      = 8
)

const photoJob = `data: {format: images, train: %q, size: %d}
model: [{conv2d: {filters: 8, kernel: 8, stride: 8}}, relu, global_avg_pool, dense]
loss: cross_entropy
global_batch: 64
`

// photos generates JPEG files, sorted by class. It encodes only one image per class, and derives the others from it.
type photos struct {
	count   int
	bounds  image.Rectangle
	encoded [classes][]byte
	bytes   int64 // bytes is the total size of the files generated so far.
}

// get returns the file name and content of image n. To give each image different pixels, it adds the base-4 digits of n
// to the low-frequency entries of the JPEG quantization table.
func (p *photos) get(n int) (name string, file []byte) {
	class := n * classes / p.count
	if p.encoded[class] == nil {
		p.encoded[class] = encode(class, p.bounds)
	}
	file = bytes.Clone(p.encoded[class])
	table := file[bytes.Index(file, []byte{0xff, 0xdb})+5:] // Skip the segment's marker, its length and the table number.
	for digit := range 12 {
		table[1+digit] += byte(n >> (2 * digit) & 3)
	}
	p.bytes += int64(len(file))
	return fmt.Sprintf("class%02d/%08d.jpg", class, n), file
}

// encode returns a JPEG of noisy stripes, whose color depends on the class.
func encode(class int, bounds image.Rectangle) []byte {
	img := image.NewYCbCr(bounds, image.YCbCrSubsampleRatio420)
	noise := rand.New(rand.NewPCG(uint64(class), 0))
	for i := range img.Y {
		img.Y[i] = byte(32 + i%bounds.Dx()%(28+class) + noise.IntN(72))
	}
	sin, cos := math.Sincos(2 * math.Pi * float64(class) / classes)
	for i := range img.Cb {
		img.Cb[i], img.Cr[i] = byte(128+int(40*sin)), byte(128+int(40*cos))
	}
	var file bytes.Buffer
	_ = jpeg.Encode(&file, img, &jpeg.Options{Quality: 90}) // Writing to a bytes.Buffer cannot fail.
	return file.Bytes()
}

func (s settings) writePhotos(ctx context.Context, dir string) (_ dataset, err error) {
	p := &photos{count: max(int(s.gigabytes*1e9/photoBytes), classes), bounds: image.Rect(0, 0, 500, 375)}
	if s.tiny > 0 {
		p = &photos{count: max(s.tiny, classes), bounds: image.Rect(0, 0, tinySide, tinySide)}
		s.size = tinySide
	}

	train, perFile := "data/train-*.tar", photosPerPart
	switch s.layout {
	case "one":
		train, perFile = "data/train-00000.tar", p.count
	case "loose":
		train, perFile = "data", 1
		err = checkInodes(dir, p.count*(1+s.coordinators))
	}

	for n := 0; n < p.count && err == nil; n += perFile {
		if s.layout == "loose" {
			name, file := p.get(n)
			path := filepath.Join(dir, "data", name)
			err = errors.Join(ctx.Err(), os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, file, 0o644))
			continue
		}
		path := filepath.Join(dir, fmt.Sprintf("data/train-%05d.tar", n/perFile))
		err = writeFile(ctx, path, func(w *bufio.Writer) error { return p.writeTar(w, n, min(n+perFile, p.count)) })
	}
	return dataset{fmt.Sprintf("%d JPEGs, %.2f GB", p.count, float64(p.bytes)/1e9), fmt.Sprintf(photoJob, train, s.size), p.bytes}, err
}

// checkInodes returns an error unless the file system of dir has enough free inodes for the given number of files.
func checkInodes(dir string, files int) error {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err != nil || fs.Files == 0 || fs.Ffree > uint64(files) {
		return err
	}
	return fmt.Errorf("the images and their copies need %d inodes, and %s has %d; set TMPDIR to another disk", files, dir, fs.Ffree)
}

func (p *photos) writeTar(w *bufio.Writer, from, to int) error {
	archive := tar.NewWriter(w)
	for n := from; n < to; n++ {
		name, file := p.get(n)
		if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(file))}); err != nil {
			return err
		}
		if _, err := archive.Write(file); err != nil {
			return err
		}
	}
	return archive.Close()
}

func writeFile(ctx context.Context, path string, write func(*bufio.Writer) error) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(file, 1<<20)
	return errors.Join(write(w), w.Flush(), file.Close(), ctx.Err())
}
