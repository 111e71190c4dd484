package intake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
)

// hubSender is the name under which the blob store records that a file came from the hub. Only such a file is used
// instead of a download. Otherwise a model that claims the hash of a user's private file would give access to that file.
const hubSender = hub.Scheme

// Downloader downloads public models from the Hugging Face Hub into a coordinator's blob store, for one request.
//
// Which files of a model are needed depends on the content of its other files, which only a child process may parse.
// The child therefore asks for one file at a time (see openInParent), and reads it from the blob store.
type Downloader struct {
	store  *blobstore.Store
	client *hub.Client
	log    *zap.Logger
	cache  string // a temporary folder in which the client notes commits and missing files

	mu sync.Mutex // guards the fields below while a child process runs
	// Files holds the downloaded files, under their paths in an upload. They are protected from eviction until Close.
	Files []blobstore.Entry
	// Notes holds messages for the user.
	Notes []string

	err       error                   // the first failure, which answers all later questions
	snapshots map[string]hub.Snapshot // keyed by the model's name, both as it was asked for and with its commit
	paths     map[string]string       // the local path of each of Files, keyed by its path in an upload
	releases  []func()
}

// NewDownloader returns a Downloader, which the caller must close. [Intake.FetchModels] and [Intake.Describe] use it if
// they are called with the returned context. It logs each file that it downloads.
func NewDownloader(ctx context.Context, store *blobstore.Store, log *zap.Logger) (context.Context, *Downloader, error) {
	cache, err := os.MkdirTemp("", "lockstep-hub-")
	if err != nil {
		return nil, nil, err
	}
	d := &Downloader{store: store, log: log, cache: cache, snapshots: map[string]hub.Snapshot{}, paths: map[string]string{}}

	config := hub.AnonymousConfig(os.Getenv, cache)
	config.Notice = func(note string) { d.Notes = append(d.Notes, note) }
	config.Progress = func(p hub.Progress) { progress.Report(ctx, "downloading "+p.Repo+"/"+p.File, p.Done, max(p.Total, 0)) }
	if d.client, err = hub.New(config); err != nil {
		d.Close()
		return nil, nil, err
	}
	return child.WithAnswerer(ctx, d.answer), d, nil
}

// Close allows the downloaded files to be evicted.
func (d *Downloader) Close() {
	for _, release := range d.releases {
		release()
	}
	_ = os.RemoveAll(d.cache) // Ignore the error: the folder holds only a few tiny files.
}

// Fault returns the error of a download that failed because of the hub or the blob store, and not because of the job.
// Unlike the error that comes back from the child process, it matches hub.ErrUnavailable or blobstore.ErrFull.
func (d *Downloader) Fault() error {
	if errors.Is(d.err, hub.ErrUnavailable) || errors.Is(d.err, blobstore.ErrFull) {
		return d.err
	}
	return nil
}

// Err returns the first failure of any kind. A child process may have ignored it, if the file is optional.
func (d *Downloader) Err() error { return d.err }

// openInParent implements resolve.Downloads.Open in a child process, by asking the parent's Downloader.
//
// A question is the name of a model, and its answer is the commit. If a zero byte and the name of a file follow, the
// answer is the local path of that file, or nothing if the model has no such file.
func openInParent(ctx context.Context, ref hub.Ref) (hub.Ref, fs.FS, error) {
	commit, err := child.Ask(ctx, []byte(ref.String()))
	ref.Revision = string(commit)
	return ref, hub.Fetching(func(name string) (string, error) {
		path, err := child.Ask(ctx, []byte(ref.String()+"\x00"+name))
		if err == nil && len(path) == 0 {
			err = &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
		}
		return string(path), err
	}), err
}

// answer answers a question of openInParent.
func (d *Downloader) answer(ctx context.Context, question []byte) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer progress.Advance(ctx)
	if d.err != nil {
		return nil, d.err
	}

	text, err := d.lookUp(ctx, string(question))
	// A child process that was killed to free memory runs again, and must then be able to repeat its question.
	if ctx.Err() == nil {
		d.err = err
	}
	return []byte(text), err
}

// lookUp returns the commit or the local path that a question asks for.
func (d *Downloader) lookUp(ctx context.Context, question string) (string, error) {
	model, name, wantsFile := strings.Cut(question, "\x00")
	snapshot, err := d.resolve(ctx, model)
	if err != nil || !wantsFile {
		return snapshot.Commit, err
	}

	path, err := d.fetch(ctx, snapshot, name)
	if err != nil {
		return "", fmt.Errorf("%s: %s: %w", model, name, err)
	}
	return path, nil
}

// resolve pins a model to a commit. It does so only once, because the branch may move during the download.
func (d *Downloader) resolve(ctx context.Context, model string) (hub.Snapshot, error) {
	if s, ok := d.snapshots[model]; ok {
		return s, nil
	}
	ref, err := hub.ParseRef(model)
	if err != nil {
		return hub.Snapshot{}, err
	}
	s, err := d.client.Resolve(ctx, ref)
	if err == nil {
		d.snapshots[model], d.snapshots[s.Ref().String()] = s, s
	}
	return s, err
}

// fetch returns the local path of a model's file, or "" if the model has no such file. It downloads the file, unless an
// earlier download is still in the blob store.
func (d *Downloader) fetch(ctx context.Context, s hub.Snapshot, name string) (string, error) {
	uploadPath := s.Ref().UploadDir() + "/" + name
	if path, ok := d.paths[uploadPath]; ok {
		return path, nil
	}
	remote, err := s.Remote(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}

	f := blobstore.File{SHA256: remote.Checksum, Size: remote.Size}
	d.releases = append(d.releases, d.store.Hold(f))
	isFromHub := len(d.store.NotSentBy(hubSender, []blobstore.File{f}, nil)) == 0
	if !isFromHub || !d.store.HasIntact(ctx, f) {
		var release func()
		f, release, err = d.store.PutDraft(ctx, max(remote.Size, 0), func(to *blobstore.Draft) error { return remote.CopyTo(ctx, to) })
		d.releases = append(d.releases, release)
		if err := cmp.Or(err, d.store.NoteSender(hubSender, f)); err != nil {
			return "", err
		}
		d.log.Info("downloaded a file of a model", zap.Stringer("model", s.Ref()), zap.String("file", name), zap.Int64("bytes", f.Size))
	}

	file, err := d.store.OpenUnverified(f)
	if err != nil {
		return "", err
	}
	d.Files, d.paths[uploadPath] = append(d.Files, blobstore.Entry{Path: uploadPath, File: f}), file.Name()
	return file.Name(), file.Close()
}
