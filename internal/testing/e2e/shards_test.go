package e2e

import (
	"bytes"
	"encoding/binary"
	"errors"
	"image"
	"image/png"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A cache must hold a shuffle window of 64 MiB and two shards, so five caches take 360 MiB. A lane's batch
// divides its window of 16,380 records; otherwise one step would read two windows.
const (
	largeRecords = 92_160
	largeBytes   = 64 * 64 * largeRecords
	largeJob     = `
name: large
data: {format: idx, train: {images: x.idx, labels: y.idx}}
model: [flatten, {dense: 2}]
loss: cross_entropy
optimizer: {sgd: {lr: 0.001}}
epochs: 1
global_batch: 60
lanes: 2
workers: {verify: 0}
`
)

func writeLargeJob(t *testing.T) (file string) {
	dir := t.TempDir()
	random, y := rand.NewChaCha8([32]byte{}), make([]byte, largeRecords)
	for i := range y {
		y[i] = byte(i % 2)
	}
	header := func(dims ...uint32) []byte {
		h := []byte{0, 0, 8, byte(len(dims))}
		for _, d := range dims {
			h = binary.BigEndian.AppendUint32(h, d)
		}
		return h
	}
	x, err := os.Create(filepath.Join(dir, "x.idx"))
	noError(t, err)
	_, err = io.Copy(x, io.MultiReader(bytes.NewReader(header(largeRecords, 64, 64)), io.LimitReader(random, largeBytes)))
	noError(t, errors.Join(err, x.Close()))
	noError(t, os.WriteFile(filepath.Join(dir, "y.idx"), append(header(largeRecords), y...), 0o600))
	noError(t, os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(largeJob), 0o600))
	return filepath.Join(dir, "job.yaml")
}

// startSmallWorker starts a worker with a cache of some bytes, which reads neither the data files nor the leader's data cache.
func (c *cluster) startSmallWorker(id string, cache int) {
	c.start(id, program("worker"), nil, append(c.workerArgs(id), "--audit", "", "--data-cache", "", "--data-roots", c.t.TempDir(),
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
	tier.From(t, tier.All)
	const cache = largeBytes / 5
	file := writeLargeJob(t)
	want := trainFile(t, file, []string{"LOCKSTEP_DATA_CACHE=" + t.TempDir()}, "--workers", "1")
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

	for _, w := range workers {
		if c.procs[w] != nil {
			c.kill(w)
		}
	}
	c.startSmallWorker("w4", cache/4)
	id = c.submit(file)
	c.until("the end of the second job", func() bool {
		job, _ = c.client.Job(c.context(), id)
		return job.GetState() == pb.JobState_JOB_STATE_FAILED || job.GetState() == pb.JobState_JOB_STATE_SUCCEEDED
	})
	if !strings.Contains(job.GetError(), "raise --shard-cache") {
		t.Errorf("with a cache that holds no window the job is %v: %s", job.GetState(), job.GetError())
	}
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
	tier.From(t, tier.All)
	file := writeImagesJob(t)
	want := trainFile(t, file, []string{"LOCKSTEP_DATA_CACHE=" + t.TempDir()}, "--workers", "1")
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
	if t.Log(notes); !regexp.MustCompile(`w2.* encoded \d+ of the dataset's batches`).MatchString(notes) {
		t.Error("w2 has encoded nothing")
	}
	if got := c.finish(answer.GetJobId()).GetWeightsSha256(); got != want.WeightsSHA256 {
		t.Errorf("the model is %s, want %s", got, want.WeightsSHA256)
	}
}
