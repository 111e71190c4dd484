// Package backupfile defines the file format in which a backup stores the coordinators' state.
//
// The file is a gzip-compressed snapshot, so gzip's checksum detects damage. Empty gzip members may precede the
// snapshot. Their extra header fields carry two further items: the attachment, which is gzipped JSON, and the [Texts].
// Ordinary gzip readers skip both.
//
// Files that were written for the backup commands of releases 0.3 to 0.5 have a plain list of jobs in place of the
// snapshot, and carry the real snapshot in the attachment. They can still be read.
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

// MaxBytes limits the decompressed size of a backup file, so that a damaged file cannot exhaust memory.
const MaxBytes = 4 << 30

const (
	// subfieldID tags the gzip extra fields that hold the attachment, which is gzipped JSON stored beside the snapshot.
	// A two-byte length follows the tag (RFC 1952).
	subfieldID    = "LS"
	textsID       = "LT" // textsID tags the gzip extra fields that hold the large job files and manifests (see Texts).
	subfieldBytes = 60_000
)

// State is everything that a backup contains except the models.
type State struct {
	Snapshot json.RawMessage `json:"snapshot,omitempty"`
	// Lists holds the file lists of the named datasets. They are used to recognize copies of private files.
	Lists []*blobstore.List `json:"lists,omitempty"`
	// Texts holds the large job files and manifests, which are stored outside the snapshot. Incomplete lists the ids of
	// the jobs and searches for which some of these texts are missing.
	Texts      Texts    `json:"-"`
	Incomplete []string `json:"incomplete,omitempty"`
	// TextsCRC is the checksum of the job files and manifests in Texts. Pack sets it. They need their own checksum
	// because they are stored in gzip extra fields, which gzip's checksum does not cover.
	TextsCRC uint32 `json:"texts_crc,omitempty"`
}

// Index is the subset of a snapshot that the backup commands need. It can be decoded from a snapshot of any release.
type Index struct {
	Version int      `json:"v"` // Version is the snapshot's format version. It is 0 if the JSON is not a snapshot.
	Deleted []string // Deleted holds the keys of the most recently deleted jobs.
	Jobs    []Job
	// IDs holds the cluster's id, followed by the ids of the clusters from which it was restored. It is empty before
	// release 0.6.
	IDs     []string
	Revoked []Revocation
	// Incomplete lists the ids of the jobs and searches whose job files or manifests are missing from the backup.
	Incomplete []string `json:"-"`
}

// Revocation holds the fields of a cluster.Revocation that identify it.
type Revocation struct {
	Name string
	At   time.Time
}

// Continues reports whether this snapshot could be a later state of the same cluster as the old snapshot, with nothing
// lost. It must have the old cluster id, all old revocations, and either each old job or a record of its deletion. It
// must also have every job file that the old snapshot has.
func (x Index) Continues(old Index) bool {
	known := map[string]bool{}
	// Besides the keys of deleted jobs, Deleted includes the old keys of jobs that got a new key in a rollback.
	for _, key := range x.Deleted {
		known[key] = true
	}
	for _, j := range x.Jobs {
		known[cmp.Or(j.Key, j.ID)] = true
	}
	return (len(old.IDs) == 0 || slices.Contains(x.IDs, old.IDs[0])) &&
		!slices.ContainsFunc(old.Jobs, func(j Job) bool { return !known[cmp.Or(j.Key, j.ID)] }) &&
		!slices.ContainsFunc(x.Incomplete, func(id string) bool { return !slices.Contains(old.Incomplete, id) }) &&
		x.hasRevocationsOf(old)
}

// hasRevocationsOf reports whether this snapshot has each revocation of the other snapshot, or a more recent one for
// the same name.
func (x Index) hasRevocationsOf(other Index) bool {
	revoked := map[string]time.Time{}
	for _, r := range x.Revoked {
		revoked[r.Name] = r.At
	}
	return !slices.ContainsFunc(other.Revoked, func(r Revocation) bool { return r.At.After(revoked[r.Name]) })
}

// Job holds the fields of a cluster.Job that describe its model.
type Job struct {
	ID, Phase  string
	Key        string // Key is empty in snapshots of release 0.1, where the ID serves as the key.
	Number     uint64
	Submitted  string `json:"submitted_at"`
	WeightsSHA string `json:"weights_sha256"`
	Model      blobstore.File
	Parts      []blobstore.File `json:"model_parts"`
	Optimizer  blobstore.File   // Optimizer is the file with the final optimizer state. Most jobs have none.
}

// Origin returns an identifier for the job that is stable across snapshots. The ID is not stable, because a restore may
// change it, and a rollback changes the suffix of the Key.
func (j Job) Origin() string {
	key := cmp.Or(j.Key, j.ID)
	return strings.TrimSuffix(key, path.Ext(key)) + " " + j.Submitted
}

// Base returns the base files of a model that is stored as a delta. Other models may share these files.
func (j Job) Base() []blobstore.File { return j.Parts[min(len(j.Parts), 1):] }

// Index decodes the fields of the snapshot that the backup commands need.
func (s State) Index() (index Index, err error) {
	index.Incomplete = s.Incomplete
	err = json.Unmarshal(s.Snapshot, &index)
	return index, err
}

// Pack encodes the state as a backup file.
func (s State) Pack() (file []byte, err error) {
	content := []byte(s.Snapshot)
	s.Snapshot = nil // The attachment holds only the other fields.
	s.TextsCRC = crc32.ChecksumIEEE(s.Texts.packed)
	if s.Lists != nil || s.Incomplete != nil || s.TextsCRC != 0 {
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

// appendExtra appends data to a file as a series of empty gzip members, which carry the data in their extra header
// fields.
func appendExtra(file []byte, id string, data []byte) []byte {
	for part := range slices.Chunk(data, subfieldBytes) {
		file = append(file, member(nil, append(binary.LittleEndian.AppendUint16([]byte(id), uint16(len(part))), part...))...)
	}
	return file
}

func member(content, extra []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Extra = extra
	_, _ = w.Write(content) // Writing to a bytes.Buffer cannot fail.
	_ = w.Close()
	return b.Bytes()
}

// Unpack decodes a backup file that was written by any release.
func Unpack(file []byte) (s State, err error) {
	content, extra, err := members(file)
	if attachment := extra[subfieldID]; err == nil && attachment != nil {
		if attachment, _, err = members(attachment); err == nil {
			err = json.Unmarshal(attachment, &s)
		}
	}
	s.Texts.packed = extra[textsID]
	if err == nil && crc32.ChecksumIEEE(s.Texts.packed) != s.TextsCRC {
		err = errors.New("its job files are damaged")
	}
	if s.Snapshot == nil {
		s.Snapshot = content
	}
	return s, err
}

// members decompresses all members of a gzip file. It also returns the data in their extra header fields, concatenated
// by subfield ID.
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
