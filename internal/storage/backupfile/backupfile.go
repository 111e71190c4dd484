// Package backupfile is the format of the coordinators' state in a backup.
//
// The file is a snapshot in gzip, whose checksum reveals damage. Empty gzip members may precede it. Their extra fields
// together hold the attachment, which is gzipped JSON too, and the Texts. Other readers of gzip skip both.
//
// The backup commands of releases 0.3 to 0.5 parse the snapshot to find the models, and reject fields that they do not know.
// For them a list of the jobs takes its place, and the snapshot is in the attachment.
package backupfile

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// MaxBytes bounds what is unpacked, so that a damaged file cannot fill the memory.
const MaxBytes = 4 << 30

const (
	subfieldID    = "LS" // followed by the length of the data, in two bytes (RFC 1952)
	textsID       = "LT" // likewise, for Texts
	subfieldBytes = 60_000
	// unwritableTime can be decoded but not encoded. A coordinator of an earlier release encodes what it restores,
	// so it refuses the list of jobs instead of taking it for a state without settings or revocations.
	unwritableTime = "2000-01-01T00:00:00+24:00"
)

// State is what a backup holds besides models.
type State struct {
	Snapshot json.RawMessage `json:"snapshot,omitempty"`
	// Lists has the lists of files of the named datasets, by which copies of private files are recognized.
	Lists []*blobstore.List `json:"lists,omitempty"`
	// Texts has the large job files and manifests, except some of the jobs and searches whose ids are in Incomplete.
	Texts      Texts    `json:"-"`
	Incomplete []string `json:"incomplete,omitempty"`
	// TextsCRC is set by Pack, because gzip has no checksum for extra fields.
	TextsCRC uint32 `json:"texts_crc,omitempty"`
}

// Index is what commands need to know of a snapshot of any release.
type Index struct {
	Version int      `json:"v"` // 0 for other JSON than a snapshot
	Deleted []string // the keys of the jobs that were deleted last
	Jobs    []Job
	IDs     []string // of the cluster, and of those from which it was restored; none before release 0.6
	Revoked []Revocation
	// Incomplete is as in State.
	Incomplete []string `json:"-"`
}

// Revocation is the part of a cluster.Revocation that identifies it.
type Revocation struct {
	Name string
	At   time.Time
}

// Continues reports whether x may be a later state of the cluster of old: it has its id and its revocations, and
// each of its jobs or the record of their deletion. It lacks no job file that old has.
func (x Index) Continues(old Index) bool {
	known := map[string]bool{}
	for _, key := range x.Deleted { // also the keys that rollbacks have replaced
		known[key] = true
	}
	for _, j := range x.Jobs {
		known[cmp.Or(j.Key, j.ID)] = true
	}
	return (len(old.IDs) == 0 || slices.Contains(x.IDs, old.IDs[0])) &&
		!slices.ContainsFunc(old.Jobs, func(j Job) bool { return !known[cmp.Or(j.Key, j.ID)] }) &&
		!slices.ContainsFunc(x.Incomplete, func(id string) bool { return !slices.Contains(old.Incomplete, id) }) &&
		len(x.LacksRevocations(old)) == 0
}

// LacksRevocations returns the names that other has revoked, and x has not or only earlier.
func (x Index) LacksRevocations(other Index) (names []string) {
	revoked := map[string]time.Time{}
	for _, r := range x.Revoked {
		revoked[r.Name] = r.At
	}
	for _, r := range other.Revoked {
		if r.At.After(revoked[r.Name]) {
			names = append(names, r.Name)
		}
	}
	return names
}

// Job is the part of a cluster.Job that describes its model.
type Job struct {
	ID, Phase  string
	Key        string // empty in release 0.1, where it is the id
	Number     uint64
	Submitted  string `json:"submitted_at"`
	WeightsSHA string `json:"weights_sha256"`
	Model      blobstore.File
	Parts      []blobstore.File `json:"model_parts"`
	Optimizer  blobstore.File   // its last state; zero for most jobs
}

// Origin identifies a job in all states, although a restore may change its id, and a rollback the end of its key.
func (j Job) Origin() string {
	key := cmp.Or(j.Key, j.ID)
	return strings.TrimSuffix(key, path.Ext(key)) + " " + j.Submitted
}

// Base returns the files that the model shares with others.
func (j Job) Base() []blobstore.File { return j.Parts[min(len(j.Parts), 1):] }

// Index reads the snapshot.
func (s State) Index() (index Index, err error) {
	index.Incomplete = s.Incomplete
	err = json.Unmarshal(s.Snapshot, &index)
	return index, err
}

// Pack returns the file. forStrictReader selects the form that the commands of earlier releases can parse.
func (s State) Pack(forStrictReader bool) (file []byte, err error) {
	content := []byte(s.Snapshot)
	if !forStrictReader {
		s.Snapshot = nil
	} else if content, err = s.jobList(); err != nil {
		return nil, err
	}
	s.TextsCRC = crc32.ChecksumIEEE(s.Texts.packed)
	if s.Snapshot != nil || s.Lists != nil || s.Incomplete != nil || s.TextsCRC != 0 {
		attachment, err := json.Marshal(s)
		if err != nil {
			return nil, err
		}
		file = appendExtra(file, subfieldID, member(attachment, nil))
	}
	last := member(content, nil)
	file = slices.Grow(file, len(s.Texts.packed)+len(s.Texts.packed)/1000+len(last))
	return append(appendExtra(file, textsID, s.Texts.packed), last...), nil
}

// appendExtra appends empty gzip members whose extra fields hold some data.
func appendExtra(file []byte, id string, data []byte) []byte {
	for part := range slices.Chunk(data, subfieldBytes) {
		file = append(file, member(nil, append(binary.LittleEndian.AppendUint16([]byte(id), uint16(len(part))), part...))...)
	}
	return file
}

func (s State) jobList() ([]byte, error) {
	index, err := s.Index()
	if err != nil {
		return nil, err
	}
	jobs := []map[string]any{{"id": "needs-release-0.6", "phase": "failed", "submitted_at": unwritableTime}}
	for _, j := range index.Jobs {
		jobs = append(jobs, map[string]any{"id": j.ID, "number": j.Number, "phase": j.Phase})
	}
	return json.Marshal(map[string]any{"v": 1, "jobs": jobs})
}

func member(content, extra []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Extra = extra
	_, _ = w.Write(content) // a buffer takes everything
	_ = w.Close()
	return b.Bytes()
}

// Unpack reads a file of any release.
func Unpack(file []byte) (s State, err error) {
	content, extra, err := members(file)
	if attachment := extra[subfieldID]; err == nil && attachment != nil {
		if attachment, _, err = members(attachment); err == nil {
			err = json.Unmarshal(attachment, &s)
		}
	}
	if s.Texts.packed = extra[textsID]; err == nil && crc32.ChecksumIEEE(s.Texts.packed) != s.TextsCRC {
		err = errors.New("its job files are damaged")
	}
	if s.Snapshot == nil {
		s.Snapshot = content
	}
	return s, err
}

// members returns the content of a gzip file, and the data in its extra fields by their ids.
func members(file []byte) (content []byte, extra map[string][]byte, err error) {
	extra = map[string][]byte{}
	var text bytes.Buffer
	for rest := bytes.NewReader(file); rest.Len() > 0 || text.Len() == 0; {
		r, err := gzip.NewReader(rest)
		if err != nil {
			return nil, nil, err
		}
		r.Multistream(false)
		if _, err := text.ReadFrom(io.LimitReader(r, MaxBytes+1-int64(text.Len()))); err != nil {
			return nil, nil, err
		}
		if int64(text.Len()) > MaxBytes {
			return nil, nil, fmt.Errorf("it is larger than %d bytes", int64(MaxBytes))
		}
		if len(r.Extra) > 4 {
			id := string(r.Extra[:2])
			extra[id] = append(extra[id], r.Extra[4:]...)
		}
	}
	return text.Bytes(), extra, nil
}
