package offload

import (
	"encoding/binary"
	"hash/crc32"
	"hash/maphash"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

const (
	// journalTime is how long cached results are kept after the journal was last used.
	journalTime = 15 * time.Minute
	// maxJournal is the maximum number of tasks in a journal. That covers about 400 GB of photos, and the index takes
	// 100 MB of memory.
	maxJournal = 1 << 20
)

// Tag is a checksum of a task's input. The leader uses it only as a hint for which worker has probably cached the
// result.
type Tag uint32

// TagOf returns the tag of an input.
func TagOf(input []byte) Tag { return Tag(crc32.ChecksumIEEE(input)) }

// ParseTags decodes the list of cached results, which Host.Serve sends first, with ID 0, if it has any.
func ParseTags(data []byte) map[Tag]bool {
	tags := map[Tag]bool{}
	for ; len(data) >= 4; data = data[4:] {
		tags[Tag(binary.LittleEndian.Uint32(data))] = true
	}
	return tags
}

// Journal caches the results of a worker's encoding tasks, so that they need not be recomputed if the preparation of a
// dataset is interrupted. It is stored in one scratch file that disappears with the process, and it uses at most half
// of the cache's disk budget. Any failure is treated as a cache miss.
type Journal struct {
	dir    datacache.Dir
	budget *cachebudget.Budget
	seeds  [2]maphash.Seed

	mu          sync.Mutex      // guards the fields below
	file        *datacache.Temp // the scratch file, or nil while the journal is empty
	entries     map[taskKey]entry
	size, limit int64
	used        time.Time
	expiry      *time.Timer
}

// taskKey identifies an encoding task by hashes of its tokenizers (the setup) and its input. The hash seeds are random,
// and never leave the process.
type taskKey struct {
	setup, input [2]uint64
	tag          Tag
}

// entry holds the location of one cached task result in the journal's scratch file.
type entry struct {
	offset    int64
	size, crc uint32
}

// NewJournal returns an empty cache for the results of encoding tasks. The cache's file counts against the given disk
// budget, so the caller must add the result of Journal.Cached to the files that the budget manages.
func NewJournal(dir datacache.Dir, budget *cachebudget.Budget) *Journal {
	return &Journal{dir: dir, budget: budget, seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

func (j *Journal) hash(data []byte) [2]uint64 {
	return [2]uint64{maphash.Bytes(j.seeds[0], data), maphash.Bytes(j.seeds[1], data)}
}

// begin prepares the cache for a series of encoding tasks. It returns a serialized list with the input checksum (Tag)
// of each task whose result is already cached.
func (j *Journal) begin() (tags []byte) {
	_, limit := j.budget.Usage()

	j.mu.Lock()
	defer j.mu.Unlock()
	j.limit = limit / 2
	for key := range j.entries {
		tags = binary.LittleEndian.AppendUint32(tags, uint32(key.tag))
	}
	return tags
}

// get returns the cached result of a task, or nil if there is none.
func (j *Journal) get(key taskKey) []byte {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, ok := j.entries[key]
	if !ok {
		return nil
	}

	j.touchLocked()
	result := make([]byte, e.size)
	if _, err := j.file.ReadAt(result, e.offset); err != nil || crc32.ChecksumIEEE(result) != e.crc {
		return nil
	}
	return result
}

// put caches a result. A full journal rejects new results and keeps the oldest, because a restarted preparation needs
// those first.
func (j *Journal) put(key taskKey, result []byte) {
	if j.append(key, result) {
		j.budget.MakeRoom(int64(len(result)))
	}
}

func (j *Journal) append(key taskKey, result []byte) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file == nil {
		file, err := j.dir.Scratch()
		if err != nil {
			return false
		}
		j.file, j.entries = file, map[taskKey]entry{}
		j.expiry = time.AfterFunc(journalTime, j.Clear)
	}
	j.touchLocked()
	if j.size+int64(len(result)) > j.limit || len(j.entries) >= maxJournal {
		return false
	}

	n, err := j.file.Write(result)
	if err == nil {
		j.entries[key] = entry{j.size, uint32(n), crc32.ChecksumIEEE(result)}
	}
	j.size += int64(n)
	return err == nil
}

func (j *Journal) touchLocked() {
	j.used = time.Now()
	j.expiry.Reset(journalTime)
}

// Cached describes the journal's file to the cache budget, which may evict it.
func (j *Journal) Cached() []cachebudget.File {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file == nil {
		return nil
	}
	return []cachebudget.File{{Size: j.size, Used: j.used, Evict: func() bool {
		j.Clear()
		return true
	}}}
}

// forget drops all results, and rejects new ones until begin is called again.
func (j *Journal) forget() {
	j.mu.Lock()
	j.limit = 0
	j.mu.Unlock()
	j.Clear()
}

// Clear drops all results.
func (j *Journal) Clear() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file == nil {
		return
	}

	j.expiry.Stop()
	j.file.Discard()
	j.file, j.entries = nil, nil
	j.size = 0
}
