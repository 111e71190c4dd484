package e2e

import (
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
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
func (c *cluster) cachedBytes(id string) (bytes int64) {
	files, _ := os.ReadDir(filepath.Join(c.dir, id, "shards", "files")) // the worker may not have started yet
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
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
