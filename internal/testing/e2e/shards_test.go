package e2e

import (
	"bytes"
	"encoding/binary"
	"image"
	"image/png"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Records of 7 bytes make the smallest dataset that workers do not keep in memory and that has many
// shuffle windows: 68 MiB, in windows of 7 MiB.
const (
	largeRecords = 10_200_000
	largeBytes   = 7 * largeRecords
	largeJob     = `
name: large
data: {format: idx, train: {images: x.idx, labels: y.idx}}
model: [flatten, {dense: 2}]
loss: cross_entropy
optimizer: {sgd: {lr: 0.1}}
epochs: 1
global_batch: 16384
lanes: 2
workers: {verify: 0}
`
)

func writeLargeJob(t *testing.T) (file string) {
	dir := t.TempDir()
	x, y := make([]byte, 6*largeRecords), make([]byte, largeRecords)
	_, _ = rand.NewChaCha8([32]byte{}).Read(x) // never fails
	for i := range y {
		y[i] = x[6*i] >> 7
	}
	header := func(dims ...uint32) []byte {
		h := []byte{0, 0, 8, byte(len(dims))}
		for _, d := range dims {
			h = binary.BigEndian.AppendUint32(h, d)
		}
		return h
	}
	noError(t, os.WriteFile(filepath.Join(dir, "x.idx"), append(header(largeRecords, 2, 3), x...), 0o600))
	noError(t, os.WriteFile(filepath.Join(dir, "y.idx"), append(header(largeRecords), y...), 0o600))
	noError(t, os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(largeJob), 0o600))
	return filepath.Join(dir, "job.yaml")
}

// startSmallWorker starts a worker with a cache of some bytes, which may not read the data files.
func (c *cluster) startSmallWorker(id string, cache int) {
	c.start(id, program("worker"), nil, append(c.workerArgs(id), "--audit", "", "--data-roots", c.t.TempDir(),
		"--shard-cache", strconv.FormatFloat(float64(cache)/(1<<30), 'f', -1, 64))...)
}

// cachedBytes returns the size of the shards that a worker has.
func (c *cluster) cachedBytes(id string) (size int64) {
	files, _ := os.ReadDir(filepath.Join(c.dir, id, "shards", "files")) // the worker may not have started yet
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			size += info.Size()
		}
	}
	return size
}

func TestDatasetLargerThanTheCache(t *testing.T) {
	needsE2E(t)
	const cache = largeBytes / 5
	file := writeLargeJob(t)
	want := trainFile(t, file, []string{"LOCKSTEP_IMAGE_CACHE=" + t.TempDir()}, "--workers", "1")
	c := newCluster(t, 1, 0)
	workers := []string{"w1", "w2", "w3"}
	for _, id := range workers {
		c.startSmallWorker(id, cache)
	}
	c.awaitWorkers(len(workers))
	id := c.submit(file, "workers.min=2")
	var job *pb.Job
	var largest int64
	killed := false
	c.until("the end of the job", func() bool {
		for _, w := range workers {
			largest = max(largest, c.cachedBytes(w))
		}
		if job, _ = c.client.Job(c.context(), id); !killed && job.GetCursor().GetStep() > 0 && len(job.GetMembers()) > 0 {
			killed = true
			c.kill(job.GetMembers()[0].GetWorkerId())
		}
		return job.GetState() == pb.JobState_JOB_STATE_SUCCEEDED || job.GetState() == pb.JobState_JOB_STATE_FAILED
	})
	if job.GetWeightsSha256() != want.WeightsSHA256 || job.GetGeneration() < 2 {
		t.Errorf("generation %d has the model %q, want %s: %s", job.GetGeneration(), job.GetWeightsSha256(), want.WeightsSHA256, job.GetError())
	}
	if largest > cache || largest < cache/2 {
		t.Errorf("a cache of %d bytes held %d", cache, largest)
	}

	small := newCluster(t, 1, 0)
	small.startSmallWorker("w1", cache/4)
	id = small.submit(file)
	small.until("the error of a cache that holds no window", func() bool {
		job, _ = small.client.Job(small.context(), id)
		return strings.Contains(job.GetError()+job.GetReason(), "raise --shard-cache")
	})
}

const imagesJob = `
name: images
data: {format: images, train: images, size: 8}
model: [flatten, {dense: 2}]
loss: cross_entropy
optimizer: {sgd: {lr: 0.1}}
steps: 20
global_batch: 256
lanes: 2
`

// writeImagesJob writes images that are small on disk, and take about a millisecond each to decode.
func writeImagesJob(t *testing.T) (file string) {
	dir := t.TempDir()
	var variants [97]bytes.Buffer
	for i := range variants {
		picture := image.NewGray(image.Rect(0, 0, 256, 256))
		for p := range picture.Pix {
			picture.Pix[p] = byte(p % 256 * i)
		}
		noError(t, png.Encode(&variants[i], picture))
	}
	for i := range 4000 {
		class := filepath.Join(dir, "images", strconv.Itoa(i%2))
		noError(t, os.MkdirAll(class, 0o700))
		noError(t, os.WriteFile(filepath.Join(class, strconv.Itoa(i)+".png"), variants[i%len(variants)].Bytes(), 0o600))
	}
	noError(t, os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(imagesJob), 0o600))
	return filepath.Join(dir, "job.yaml")
}

// Free workers decode images for the leader. One is killed once it has tasks, and the model is still that of train.
func TestWorkersPrepareThroughAKill(t *testing.T) {
	needsE2E(t)
	file := writeImagesJob(t)
	want := trainFile(t, file, []string{"LOCKSTEP_IMAGE_CACHE=" + t.TempDir()}, "--workers", "1")
	c := newCluster(t, 1, 2)
	var answer *pb.SubmitResponse
	submitted := make(chan error, 1)
	go func() {
		var err error
		answer, err = c.client.Submit(c.context(), &pb.SubmitRequest{JobYaml: []byte(imagesJob), FileName: file, DataRoot: filepath.Dir(file)})
		submitted <- err
	}()
	c.until("a task on w1", func() bool {
		log, _ := os.ReadFile(filepath.Join(c.dir, "w1.log")) // until gives up
		return bytes.Contains(log, []byte("encoding data for the leader"))
	})
	c.kill("w1")
	noError(t, <-submitted)
	notes := strings.Join(answer.GetNotes(), "\n")
	if t.Log(notes); !regexp.MustCompile(`batches of the data were encoded by .*w2`).MatchString(notes) {
		t.Error("w2 has encoded nothing")
	}
	if got := c.finish(answer.GetJobId()).GetWeightsSha256(); got != want.WeightsSHA256 {
		t.Errorf("the model is %s, want %s", got, want.WeightsSHA256)
	}
}
