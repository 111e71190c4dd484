package blobstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

var (
	// ErrFull means that the files do not fit into the store. Free disk space or raise the store's limit.
	ErrFull = errors.New("not enough storage space")
	// ErrDiffers means that a file's content does not match its hash. Send the file again.
	ErrDiffers = errors.New("a file changed during the transfer, so its checksum does not match: upload it again")
	// ErrInvalid means that a hash, a path or an id is malformed: correct the request.
	ErrInvalid = errors.New("invalid upload")
	// ErrAbsent means that no machine has the files: send them again.
	ErrAbsent = errors.New("no other machine has these files")
	// ErrLost is an ErrAbsent for which every machine has answered that it lacks the files. Retrying will not help.
	ErrLost = fmt.Errorf("%w", ErrAbsent)
	// errGap means that a chunk cannot be stored, because earlier bytes of the file are missing or no space was
	// reserved for it. The sender should call the Missing RPC to learn where to resume.
	errGap = errors.New("cannot store this chunk of the file, because the upload has not been started or earlier chunks are missing. " +
		"Call Files.Missing to get the offset at which to continue")
)

// syncBytes is how much of a large file is written between two syncs. A single long sync at its
// end would stall the Raft log on the same disk.
const syncBytes = 16 << 20

// DefaultLimit is the default size limit of a store, in bytes.
const DefaultLimit = 100 << 30

// Store is a content-addressed file store in a directory with this layout:
//
//	files/HASH   complete files; the modification time records the last use
//	parts/HASH   partly received files
//	pins/HASH    empty markers for checkpoints and models that must be kept
//	senders/HASH the users who have sent the file
//	trees/…      hard links to the files of jobs in use, under their original paths
//
// Its methods may be called from any goroutine. Only one process may use the directory.
type Store struct {
	// OnDamage, if not nil, is called after a damaged file has been deleted. Like all exported fields, it must be set
	// before the store is first used.
	OnDamage func(File)
	// Reclaim, if not nil, is called when eviction cannot free enough disk space. It should delete other files on the
	// same disk, and must not call the store.
	Reclaim func()
	// BeforeGrowth, if not nil, is called with the number of bytes that the store is about to receive. It may call the
	// store.
	BeforeGrowth func(size int64)
	Faults       machine.Faults
	// Machine is how errors refer to the machine that holds the store. Users of a cluster read them elsewhere.
	Machine string
	// Disposable means that other programs may delete the store's files at any time, even while a job is using them. If
	// it is set, [Store.Deletions] also checks the hard links through which jobs read their files (see [Tree]).
	Disposable bool
	// Cache is the machine's data cache, and defaults to the store's own directory. It holds the cached file checksums
	// (see package digest). It also records where other local processes keep files that the store may copy instead of
	// receiving them over the network.
	Cache datacache.Dir

	noUploads bool
	dir       string
	limit     int64
	inUse     func() []string // inUse, if not nil, returns the ids of file lists whose files must not be evicted.
	hash      func(ctx context.Context, path string) (digest.Sum, error)
	inodes    func(dir string) (free, total int64)
	proofs    proofs
	lists     listCache
	sums      checksums
	syncs     groupSync // syncs batches the syncs of small files.
	written   signal    // written fires whenever a partly received file changes.

	mu sync.Mutex // mu guards the fields below. It is also held while a complete file is added or deleted.
	ledger
	open      map[*Tree]bool
	deletions int
	oldest    []storedFile // oldest caches the eviction order in a large store, least recently used first.
	// writers maps a file's hash to its write lock, while any goroutine holds or waits for that lock.
	writers map[string]*writer
}

// writer is a reference-counted lock that serializes the writes to one file.
type writer struct {
	sync.Mutex
	users int // guarded by Store.mu
}

// NewStore opens the store in a directory, which it creates if necessary. The store keeps at most limit bytes, and 0
// selects DefaultLimit. A negative limit also selects DefaultLimit, but makes the store refuse uploads. inUse, if not
// nil, returns the ids of file lists whose files must not be evicted.
func NewStore(dir string, limit int64, inUse func() []string) (*Store, error) {
	s := &Store{Machine: "this machine", Cache: datacache.Dir(dir), dir: dir, limit: cmp.Or(max(limit, 0), DefaultLimit), noUploads: limit < 0, inUse: inUse, hash: hashFile,
		inodes: inodes, ledger: newLedger(), open: map[*Tree]bool{}, writers: map[string]*writer{}}
	err := os.RemoveAll(s.path("trees", "")) // Remove any hard links that a killed process left behind.
	_, unmade := s.makeFolders()
	_, uncounted := s.recount()
	if err = errors.Join(err, unmade, uncounted, s.readPins(), atomicfile.SyncDir(dir)); err != nil {
		return nil, fmt.Errorf("cannot open the blob store: %w", err)
	}
	return s, nil
}

func (s *Store) path(sub, name string) string { return filepath.Join(s.dir, sub, name) }

func (s *Store) index() digest.Index { return digest.Index(s.Cache) }

// HasFile reports whether the store has a complete file with the given hash and size. It does not verify the content.
func (s *Store) HasFile(f File) bool {
	if !isHash(f.SHA256) || f.Size == 0 && f.SHA256 != emptyHash {
		return false
	}
	info, err := os.Stat(s.path("files", f.SHA256))
	return err == nil && info.Size() == f.Size
}

// emptyHash is the SHA-256 of an empty file.
const emptyHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

// syncNames syncs the directory of complete files, so that newly added files survive a power failure.
func (s *Store) syncNames() error { return atomicfile.SyncDir(s.path("files", "")) }

// arrived returns how many bytes of a partly received file are on disk.
func (s *Store) arrived(f File) int64 {
	info, err := os.Stat(s.path("parts", f.SHA256))
	if err != nil {
		return 0
	}
	return info.Size()
}

// arrivedOf returns the total number of bytes on disk for the given partly received files.
func (s *Store) arrivedOf(files []File) (n int64) {
	for _, f := range files {
		n += s.arrived(f)
	}
	return n
}

// Missing returns the files that the store lacks. It marks the files that the store has as recently used.
func (s *Store) Missing(files []File) []File {
	var out []File
	now := time.Now()
	for _, f := range files {
		if !s.HasFile(f) {
			out = append(out, f)
		} else {
			// Ignore the error: the time only affects the eviction order.
			_ = os.Chtimes(s.path("files", f.SHA256), now, now)
		}
	}
	return out
}

// lockFile acquires the exclusive write lock for a file, and returns a function that releases it.
func (s *Store) lockFile(f File) (release func()) {
	s.mu.Lock()
	w := s.writers[f.SHA256]
	if w == nil {
		w = &writer{}
		s.writers[f.SHA256] = w
	}
	w.users++
	s.mu.Unlock()
	w.Lock()
	return func() {
		w.Unlock()
		s.mu.Lock()
		defer s.mu.Unlock()
		w.users--
		if w.users == 0 {
			delete(s.writers, f.SHA256)
		}
	}
}

// write stores a chunk of a file at offset. It skips bytes that have already arrived, because several users may send
// the same file at once. After the last chunk it verifies the file, and ctx can cancel that verification.
func (s *Store) write(ctx context.Context, f File, offset int64, data []byte) error {
	if err := f.check(); err != nil {
		return err
	}
	if offset < 0 || offset > f.Size || int64(len(data)) > f.Size-offset {
		return fmt.Errorf("%w: the client sent %d bytes for offset %d, which is outside the file of %d bytes", ErrInvalid, len(data), offset, f.Size)
	}

	s.mu.Lock()
	s.renew(f.SHA256, time.Now())
	s.mu.Unlock()
	defer s.written.fire()
	defer s.lockFile(f)()
	if s.HasFile(f) {
		return nil
	}
	have, end := s.arrived(f), offset+int64(len(data))
	if offset > have {
		return errGap
	}
	data = data[min(have-offset, int64(len(data))):]
	// Hash the chunk while it is being written, so that the complete file need not be read back.
	var hashing sync.WaitGroup
	running := s.sums.receiving(f, have)
	if running == nil && int64(len(data)) == f.Size {
		running = s.sums.checker(f, digest.New())
	}
	if running != nil {
		hashing.Go(func() { running.write(data) })
	}
	err := s.add(f, have, data)
	hashing.Wait()
	if err != nil || end < f.Size {
		return err
	}
	return s.finish(ctx, f, running)
}

// restart discards the received bytes of an incomplete file, so that its transfer starts over.
func (s *Store) restart(f File) {
	defer s.written.fire()
	defer s.lockFile(f)()
	// Ignore the error: if the partial file is gone, the next write reports that.
	_ = os.Truncate(s.path("parts", f.SHA256), 0)
}

// add appends data to a partly received file. The have parameter is the file's expected current length, and add returns
// errGap if the actual length differs.
func (s *Store) add(f File, have int64, data []byte) error {
	part, err := os.OpenFile(s.path("parts", f.SHA256), os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		return errGap
	}
	if err != nil {
		return err
	}
	// If the length has changed, the partial file was evicted and another transfer has started it again.
	if info, err := part.Stat(); err == nil && info.Size() != have {
		return errors.Join(errGap, part.Close())
	}
	_, err = part.WriteAt(data, have)
	switch end := have + int64(len(data)); {
	case err != nil:
	case end >= f.Size && f.Size <= chunkBytes:
		err = s.syncs.wait(part, syncAll)
	case end >= f.Size || end/syncBytes > have/syncBytes:
		err = part.Sync()
	default:
		startWriteback(part, have, int64(len(data)))
	}
	if err = errors.Join(err, part.Close()); err != nil {
		// Delete the partial file, because other data such as the Raft log needs the space.
		err = errors.Join(err, os.Remove(part.Name()))
		return fmt.Errorf("%w: %w; please free space on the disk of %s", ErrFull, err, s.Machine)
	}
	return nil
}

// sumOfPart returns the checksums of a file whose bytes have all arrived. It takes them from the running hash if there
// is one, and otherwise reads the file back.
func (s *Store) sumOfPart(ctx context.Context, f File, running *checker) (digest.Sum, error) {
	if running != nil {
		return running.hasher.Sum(), nil
	}
	sum, err := s.hash(ctx, s.path("parts", f.SHA256))
	s.sums.hashed.Add(sum.Size)
	return sum, err
}

// finish verifies a file whose bytes have all arrived, and moves it among the complete files. If the hash does not
// match, it discards the bytes and returns ErrDiffers.
func (s *Store) finish(ctx context.Context, f File, running *checker) error {
	part := s.path("parts", f.SHA256)
	sum, err := s.sumOfPart(ctx, f, running)
	if err == nil && (File{sum.SHA256, sum.Size}) != f {
		return errors.Join(ErrDiffers, os.Truncate(part, 0))
	}
	if err == nil {
		err = s.promote(part, sum)
	}
	if errors.Is(err, fs.ErrNotExist) { // The partial file was evicted to make space for other files.
		return errGap
	}
	return err
}

// promote moves a verified file from the directory of partial files to the directory of complete files.
func (s *Store) promote(part string, f digest.Sum) error {
	s.index().Note(f)
	// Set the modification time from the local clock, because a file server's clock may differ. Eviction compares it
	// with the times of later uses, which are also local.
	_ = os.Chtimes(part, time.Time{}, time.Now())

	s.mu.Lock()
	defer s.mu.Unlock()
	err := atomicfile.Rename(part, s.path("files", f.SHA256))
	if err == nil {
		s.set(f.SHA256, f.Size)
	}
	return err
}

// list returns the stored file list with the given id. The caller may modify the result.
func (s *Store) list(id string) (*List, error) {
	f, err := ListFile(id)
	if err != nil {
		return nil, err
	}
	if l := s.lists.get(f); l != nil && s.HasFile(f) {
		return l, nil
	}

	l, err := readList(s.path("files", f.SHA256))
	if err == nil && s.HasFile(f) { // Cache the list only if the size in the id matches the stored file.
		s.lists.put(f, l)
	}
	return l, err
}

// readList reads a file list from path, and verifies it against the file's name, which is its SHA-256.
func readList(path string) (*List, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(text); hex.EncodeToString(sum[:]) != filepath.Base(path) {
		return nil, ErrDiffers
	}
	return decodeList(text)
}

// files returns the list's files, with duplicates of the same content removed.
func (l *List) files() []File {
	seen := make(map[string]bool, len(l.Files))
	all := make([]File, 0, len(l.Files))
	for _, e := range l.Files {
		if !seen[e.SHA256] {
			seen[e.SHA256] = true
			all = append(all, e.File)
		}
	}
	return all
}

// Has reports whether the store has the list with the given id and all files in that list.
func (s *Store) Has(id string) bool {
	l, err := s.list(id)
	return err == nil && len(s.Missing(l.files())) == 0
}
