package blobstore

import (
	"maps"
	"time"
)

// UploadGrace is how long an inactive upload keeps its reserved disk space.
const UploadGrace = 2 * time.Minute

// ledger tracks a store's disk usage in memory. It does no I/O, so the cost of an upload does not depend on how many
// files the store has. It is loaded from disk when the store opens, and Inspect and Scrub correct it later. Store.mu
// guards it.
//
// An upload is admitted when the store promises it space for all of its files. Each file then passes through these
// states:
//
//	           await             reserve          set
//	(unknown) -------> awaited ----------> part ------> whole
//
// An awaited file has space reserved but no transfer running. A part is being received, and a whole file is complete.
//
// Invariants:
//
//   - A file is counted exactly once, with its full size, as soon as it leaves the unknown state.
//   - A file is never evicted while it is pinned, held, in a list in use, or in an admitted upload.
//   - An upload stays admitted until it is dismissed, or until it has been inactive for UploadGrace.
//     Renewing the upload and writing one of its files both count as activity.
//   - Only the files of admitted uploads are awaited.
type ledger struct {
	sizes map[string]int64 // sizes maps the hash of each complete file to its size in bytes.
	pins  map[string]bool  // pins is the set of hashes of pinned files. A file can be pinned before it arrives.
	held  map[string]int   // held counts the unreleased calls of Store.Hold for each file hash.
	// reserved maps the hash of each file being received to its full size. Counting the full size ensures that
	// concurrent transfers fit together.
	reserved map[string]int64
	// awaited maps hashes to sizes for the files that an upload in progress still lacks, but that are not being
	// transferred right now.
	awaited map[string]int64
	uploads map[string]*admission // uploads holds the admitted uploads, keyed by the id of their file list.

	bytes, pinnedBytes, awaitedBytes int64
}

// admission is an upload in progress for which the store has reserved space. It protects the upload's files from
// eviction until a queued job or a named dataset refers to them.
type admission struct {
	files map[string]bool // files is the set of hashes of the upload's files.
	alive time.Time
}

func newLedger() ledger {
	return ledger{pins: map[string]bool{}, held: map[string]int{}, reserved: map[string]int64{}, awaited: map[string]int64{}, uploads: map[string]*admission{}}
}

// set records the size of a complete file. A size of 0 means that the file is empty or has been deleted.
func (l *ledger) set(hash string, size int64) {
	grown := size - l.sizes[hash]
	l.bytes += grown
	if l.pins[hash] {
		l.pinnedBytes += grown
	}
	l.sizes[hash] = size
	if size == 0 {
		delete(l.sizes, hash)
	} else {
		l.unawait(hash)
	}
}

func (l *ledger) pin(hash string) {
	if !l.pins[hash] {
		l.pins[hash] = true
		l.pinnedBytes += l.sizes[hash]
	}
}

func (l *ledger) unpin(hash string) {
	if l.pins[hash] {
		delete(l.pins, hash)
		l.pinnedBytes -= l.sizes[hash]
	}
}

// admit registers an upload and reserves space for its files. It ignores an upload without files.
func (l *ledger) admit(upload string, files []File, now time.Time) {
	l.expire(now)
	if len(files) == 0 {
		return
	}

	a := &admission{files: map[string]bool{}, alive: now}
	for _, f := range files {
		a.files[f.SHA256] = true
	}
	l.uploads[upload] = a
	l.await(files)
}

// renewUpload records activity on an upload, which postpones the expiry of its reservation. It reports whether the
// upload is currently admitted.
func (l *ledger) renewUpload(upload string, now time.Time) bool {
	a := l.uploads[upload]
	if a != nil {
		a.alive = now
	}
	return a != nil
}

// await reserves space for the given files while they wait to be transferred. It skips files whose size is already
// counted, and files that belong to no upload in progress.
func (l *ledger) await(files []File) {
	for _, f := range files {
		if l.sizes[f.SHA256]+l.reserved[f.SHA256]+l.awaited[f.SHA256] == 0 && l.isAdmitted(f.SHA256) {
			l.awaited[f.SHA256] = f.Size
			l.awaitedBytes += f.Size
		}
	}
}

func (l *ledger) unawait(hash string) {
	l.awaitedBytes -= l.awaited[hash]
	delete(l.awaited, hash)
}

// renew records activity on every upload that contains the file with the given hash, which postpones their expiry.
func (l *ledger) renew(hash string, now time.Time) {
	for _, a := range l.uploads {
		if a.files[hash] {
			a.alive = now
		}
	}
}

func (l *ledger) isAdmitted(hash string) bool {
	for _, a := range l.uploads {
		if a.files[hash] {
			return true
		}
	}
	return false
}

// dismiss releases an upload's reservation. Files that have already arrived stay on disk until they are evicted.
func (l *ledger) dismiss(upload string) {
	a := l.uploads[upload]
	if a == nil {
		return
	}

	delete(l.uploads, upload)
	for hash := range a.files {
		if !l.isAdmitted(hash) {
			l.unawait(hash)
		}
	}
}

// expire releases the reservations of uploads that have been inactive for UploadGrace.
func (l *ledger) expire(now time.Time) {
	for upload, a := range l.uploads {
		if now.Sub(a.alive) >= UploadGrace {
			l.dismiss(upload)
		}
	}
}

// addAdmitted adds the file hashes of all admitted uploads to the given set.
func (l *ledger) addAdmitted(to map[string]bool) {
	for _, a := range l.uploads {
		maps.Copy(to, a.files)
	}
}

// usage returns three byte counts. used is the size of all stored files and reservations. spare is the portion of used
// that eviction could free without touching pinned files or the hashes in keep. pending is the portion of used that is
// reserved but not yet written to disk.
func (l *ledger) usage(parts []storedFile, keep map[string]bool) (used, spare, pending int64) {
	used, spare = l.bytes+l.awaitedBytes, l.bytes-l.pinnedBytes
	pending = l.awaitedBytes
	for hash := range keep {
		if !l.pins[hash] {
			spare -= l.sizes[hash]
		}
	}

	for _, k := range parts {
		used, pending = used+k.size+k.pending, pending+k.pending
		// An earlier transfer left this partial file behind. The file's full size is already counted in awaitedBytes,
		// so do not count the received bytes twice.
		if l.awaited[k.name] > 0 {
			used, pending = used-k.size, pending-k.size
		} else if !keep[k.name] && !l.pins[k.name] {
			spare += k.size + k.pending
		}
	}
	return used, spare, pending
}

// admittedBytes returns how many bytes the uploads in progress occupy or have reserved. The first result counts only
// the given files, and the second counts all files.
func (l *ledger) admittedBytes(files []File) (ofFiles, all int64) {
	size := func(hash string) int64 { return max(l.sizes[hash], l.reserved[hash], l.awaited[hash]) }
	admitted := map[string]bool{}
	l.addAdmitted(admitted)
	for hash := range admitted {
		all += size(hash)
	}

	for _, f := range files {
		if admitted[f.SHA256] {
			ofFiles += size(f.SHA256)
			delete(admitted, f.SHA256)
		}
	}
	return ofFiles, all
}

// unstored returns how many files have yet to be created on disk, counting both the given files and the files of all
// uploads in progress.
func (l *ledger) unstored(files []File) int {
	n := len(l.awaited)
	for _, f := range files {
		if l.sizes[f.SHA256]+l.reserved[f.SHA256]+l.awaited[f.SHA256] == 0 {
			n++
		}
	}
	return n
}
