//go:build linux

// Command datasets measures the cost of a large dataset on a cluster, from `lockstep submit` to the 50th step of a
// small network. It generates JPEGs or text, and starts coordinators and four workers. These processes may not read the
// generated files directly, and the workers' caches are smaller than the dataset. The output is a Markdown table with
// the CPU time, peak memory and peak disk use of each role.
//
// It works with release 0.8 and later. Release 0.8 needs --version "", and for JPEGs also --layout one and a larger
// --cache.
//
//	go run ./bench/datasets --lockstep dist/lockstep --gigabytes 1
//	go run ./bench/datasets --lockstep dist/lockstep --tiny-images 1000000 --layout loose
//	go run ./bench/datasets --lockstep dist/lockstep --million-tokens 30 --coordinators 3 --kill 2s
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// settings holds the command-line flags.
type settings struct {
	program, layout     string
	gigabytes, millions float64
	cacheShare          float64
	size, coordinators  int
	tiny                int
	kill                time.Duration
	deleteSent, header  bool
	only, version       string
}

// dataset is a generated dataset.
type dataset struct {
	title string
	job   string // job is the dataset-specific part of the job file: data, model and loss.
	bytes int64
}

const training = `name: bench
optimizer: {adam: {lr: 0.01}}
steps: 50
lanes: 4
workers: {min: 4}
`

func main() {
	var s settings
	flag.StringVar(&s.program, "lockstep", "dist/lockstep", "the program to measure")
	flag.Float64Var(&s.gigabytes, "gigabytes", 0, "generate this many GB of JPEGs")
	flag.Float64Var(&s.millions, "million-tokens", 0, "generate a text of this many million tokens; downloads the tokenizer of GPT-2")
	flag.IntVar(&s.tiny, "tiny-images", 0, "generate this many JPEGs of 8 x 8 pixels, which are not resized")
	flag.StringVar(&s.layout, "layout", "parts", "parts: tar or JSON Lines files of 100 MB; one: one tar or plain text file; loose: a file for each JPEG")
	flag.StringVar(&s.version, "version", "0.9", "the version of the job; without one, its data are not preshuffled")
	flag.Float64Var(&s.cacheShare, "cache", 0.5, "the size of a worker's cache as a fraction of the files; it gets at most 1 GiB")
	flag.IntVar(&s.size, "size", 224, "the side to which images are resized")
	flag.IntVar(&s.coordinators, "coordinators", 1, "the number of coordinators")
	flag.DurationVar(&s.kill, "kill", 0, "kill and restart a worker when workers have prepared data for this long, and the leader after twice as long")
	flag.BoolVar(&s.deleteSent, "delete-sent", false, "delete the generated files once workers prepare them, to save disk space")
	flag.BoolVar(&s.header, "header", true, "print the header of the table")
	flag.StringVar(&s.only, "generate-only", "", "write the data and the job to this folder, and measure nothing")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := s.run(ctx)
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

func (s settings) run(ctx context.Context) error {
	switch {
	case (s.gigabytes > 0 || s.tiny > 0) == (s.millions > 0), s.gigabytes > 0 && s.tiny > 0:
		return errors.New("give one of --gigabytes, --tiny-images and --million-tokens")
	case !slices.Contains([]string{"parts", "one", "loose"}, s.layout), s.layout == "loose" && s.millions > 0:
		return errors.New("--layout must be parts or one, or loose for JPEGs")
	case s.deleteSent && s.kill > 0:
		return errors.New("a new leader may need the files again: leave out --delete-sent or --kill")
	case s.only != "":
		_, err := s.generate(ctx, s.only)
		return err
	}
	dir, err := os.MkdirTemp("", "lockstep-datasets-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	d, err := s.generate(ctx, filepath.Join(dir, "job"))
	if err != nil {
		return err
	}
	c := &cluster{settings: s, dir: dir}
	defer c.stop()
	cache := min(int64(s.cacheShare*float64(d.bytes)), 1<<30)
	if s.gigabytes > 0 {
		// A worker's cache must hold two of the windows within which records are shuffled, because a step may read from
		// both.
		cache = max(cache, 160<<20)
	}
	if err := c.start(ctx, cache); err != nil {
		return err
	}
	r, err := c.measure(ctx)
	if err != nil {
		return err
	}
	return c.print(d, r)
}

// generate writes job.yaml and the folder data into dir.
func (s settings) generate(ctx context.Context, dir string) (d dataset, err error) {
	if err := os.MkdirAll(filepath.Join(dir, "data"), 0o755); err != nil {
		return d, err
	}
	write := s.writeText
	if s.millions <= 0 {
		write = s.writePhotos
	}
	if d, err = write(ctx, dir); err != nil {
		return d, fmt.Errorf("generate the data: %w", err)
	}
	if s.version != "" {
		d.job += fmt.Sprintf("version: %q\n", s.version)
	}
	return d, os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(training+d.job), 0o644)
}
