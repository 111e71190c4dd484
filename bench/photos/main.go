// Command photos measures training on many JPEG files: 50,000 of 500 x 375 pixels, and 5,000 of 12
// megapixels. For each set it runs `lockstep train` twice, with an empty data cache and with a full
// one, and prints the time and the peak memory of each process. It needs Linux.
//
// The files are hard links to a few distinct ones; each is still read, hashed and decoded. They are
// resized to 224 x 224, so the first set takes 7.5 GB in the temporary directory, which must be
// on a disk with twice that much free space.
//
//	go run ./bench/photos --lockstep dist/lockstep --small 4000 --large 60
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"image"
	"image/jpeg"
	"log"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
)

const classes = 10

// jobFile has a small network, so that the input dominates.
const jobFile = `name: photos
data: {format: images, train: photos, size: 224}
model: [{conv2d: {filters: 8, kernel: 8, stride: 8}}, relu, global_avg_pool, {dense: 10}]
loss: cross_entropy
optimizer: {adam: {lr: 0.01}}
epochs: 1
global_batch: 16
`

// set describes a folder of images.
type set struct{ files, width, height int }

func main() {
	program := flag.String("lockstep", "dist/lockstep", "the program to measure")
	small := flag.Int("small", 50000, "number of images of 500 x 375; 0 skips them")
	large := flag.Int("large", 5000, "number of images of 4000 x 3000; 0 skips them")
	workers := flag.Int("workers", 2, "number of workers")
	flag.Parse()
	fmt.Printf("Run at commit %s.\n\n", table.Revision())
	fmt.Println("| images | cache | seconds | CPU seconds | peak MB |\n|---|---|---:|---:|---|")
	for _, s := range []set{{*small, 500, 375}, {*large, 4000, 3000}} {
		if s.files == 0 {
			continue
		}
		if err := s.measure(*program, *workers); err != nil {
			log.Fatal(err)
		}
	}
}

// measure writes the set, trains on it twice, and prints a row for each run.
func (s set) measure(program string, workers int) error {
	dir, err := os.MkdirTemp("", "lockstep-photos-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	job := filepath.Join(dir, "job.yaml")
	if err := errors.Join(s.write(filepath.Join(dir, "photos")), os.WriteFile(job, []byte(jobFile), 0o644)); err != nil {
		return err
	}
	for _, cache := range []string{"empty", "full"} {
		cmd := exec.Command(program, "train", job, "--workers", strconv.Itoa(workers), "--out", filepath.Join(dir, cache+".safetensors"))
		cmd.Env = append(os.Environ(), "LOCKSTEP_DATA_CACHE="+filepath.Join(dir, "cache"), "LOCKSTEP_RUNS="+filepath.Join(dir, "runs"))
		cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
		began := time.Now()
		peaks, err := run(cmd)
		if err != nil {
			return err
		}
		var memory []string
		for _, name := range slices.Sorted(maps.Keys(peaks)) {
			memory = append(memory, fmt.Sprintf("%s %d", name, peaks[name]/1e6))
		}
		cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		fmt.Printf("| %d of %d x %d | %s | %.1f | %.1f | %s |\n", s.files, s.width, s.height, cache, time.Since(began).Seconds(), cpu.Seconds(), strings.Join(memory, ", "))
	}
	return nil
}

// write writes one image for each class below dir, and links to them.
func (s set) write(dir string) error {
	name := func(i int) string { return filepath.Join(dir, strconv.Itoa(i%classes), fmt.Sprintf("%07d.jpg", i)) }
	for class := range min(classes, s.files) {
		var file bytes.Buffer
		err := errors.Join(os.MkdirAll(filepath.Dir(name(class)), 0o755), jpeg.Encode(&file, s.image(class), &jpeg.Options{Quality: 88}))
		if err = errors.Join(err, os.WriteFile(name(class), file.Bytes(), 0o644)); err != nil {
			return err
		}
	}
	for i := classes; i < s.files; i++ {
		if err := os.Link(name(i%classes), name(i)); err != nil {
			return err
		}
	}
	return nil
}

// image returns stripes with noise, which compress about as well as a photo. The class sets the color.
func (s set) image(class int) image.Image {
	img := image.NewYCbCr(image.Rect(0, 0, s.width, s.height), image.YCbCrSubsampleRatio420)
	noise := rand.New(rand.NewPCG(uint64(class), 0))
	for i := range img.Y {
		img.Y[i] = byte(64 + i%s.width%128 + noise.IntN(16))
	}
	sin, cos := math.Sincos(2 * math.Pi * float64(class) / classes)
	for i := range img.Cb {
		img.Cb[i], img.Cr[i] = byte(128+int(40*sin)), byte(128+int(40*cos))
	}
	return img
}

// run runs a command, and returns the peak resident bytes of it and its children, by name.
func run(cmd *exec.Cmd) (map[string]int64, error) {
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	done, peaks := make(chan error), map[string]int64{}
	go func() { done <- cmd.Wait() }()
	for tick := time.Tick(20 * time.Millisecond); ; {
		select {
		case err := <-done:
			return peaks, err
		case <-tick:
			sample(strconv.Itoa(cmd.Process.Pid), peaks)
		}
	}
}

var (
	peakLine = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)
	idFlag   = regexp.MustCompile("\x00--id\x00(\\w+)")
)

// sample updates the peaks of a process and its children. It ignores processes that have ended.
func sample(pid string, peaks map[string]int64) {
	status, _ := os.ReadFile("/proc/" + pid + "/status")
	args, _ := os.ReadFile("/proc/" + pid + "/cmdline")
	if peak := peakLine.FindSubmatch(status); peak != nil && len(args) > 0 {
		name := "train"
		if id := idFlag.FindSubmatch(args); id != nil {
			name = string(id[1])
		}
		kib, _ := strconv.ParseInt(string(peak[1]), 10, 64)
		peaks[name] = max(peaks[name], kib<<10)
	}
	lists, _ := filepath.Glob("/proc/" + pid + "/task/*/children")
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for _, child := range strings.Fields(string(children)) {
			sample(child, peaks)
		}
	}
}
